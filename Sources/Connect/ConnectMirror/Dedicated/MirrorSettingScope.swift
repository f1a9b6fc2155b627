internal import ClientRuntime
internal import ClientSetup
internal import Configuration
internal import ConnectAPI
internal import ConnectWorker
internal import TextFormats

/// The settings that have an effect at one level of `mm2.properties`: at the top, after a cluster's alias, or after the
/// name of a flow. Kafka ignores all other settings silently.
struct MirrorSettingScope {
    let names: Set<String>
    /// The prefixes under which any setting name is accepted, for example because a plug-in defines the names.
    let prefixes: [String]
    /// The advice that is appended to the warning about an unknown setting if no known setting has a similar name.
    let advice: String

    /// Returns a warning if a setting has no effect. `name` includes `prefix`, which selects this scope.
    func warning(for name: String, prefix: String) -> String? {
        let own = String(name.dropFirst(prefix.count))
        if names.contains(own) || prefixes.contains(where: own.hasPrefix) { return nil }
        let start = "The setting \(name) has no effect."
        if let security = Self.securitySettingName(in: own) {
            // `securityNames` lacks some valid names, so warn only about a name that is a near miss of a listed name.
            guard !Self.securityNames.contains(security),
                let near = EditDistance.optimalStringAlignment.nearest(
                    to: security, among: Self.securityNames, limit: 2)
            else { return nil }
            return "\(start) Did you mean \(name.dropLast(security.count))\(near)?"
        }
        let override = own.replacing("producer.", with: "producer.override.")
        if names.contains(override) {
            return
                "The setting \(name) applies only to offset syncs. Did you mean \(prefix)\(override)?"
        }
        // KIP-629 renamed these settings, and Kafka 4.0 removed their former names.
        let current = own.replacing(".blacklist", with: ".exclude")
        let near = EditDistance.optimalStringAlignment.nearest(
            to: current, among: names, limit: min(own.utf8.count / 4, 3))
        return "\(start) \(near.map { "Did you mean \(prefix)\($0)?" } ?? advice)"
    }

    /// Strips client prefixes such as `source.consumer.`, and returns the rest if it is an `ssl.` or `sasl.` setting.
    private static func securitySettingName(in name: String) -> String? {
        let qualifiers: Set<Substring> = [
            "source", "target", "cluster", "consumer", "producer", "admin", "override",
        ]
        let words = name.split(separator: ".").drop(while: qualifiers.contains)
        return words.first == "ssl" || words.first == "sasl" ? words.joined(separator: ".") : nil
    }

}

extension MirrorSettingScope {
    private static let securityNames = Set(
        SettingTables.broker.map(\.name).filter(isConnectionSetting) + ["sasl.mechanism"])
    private static let connectionNames = ["bootstrap.servers", "security.protocol"]
    /// The settings that `ClientSetup` reads for all clients, for a consumer without a group, and for a producer.
    private static let clientNames = ClientConfiguration.settings.map(\.entry.name)
    private static let consumerNames = ConsumerConfiguration.settings.map(\.entry.name).filter {
        $0 != "allow.auto.create.topics"
    }
    private static let producerNames = ProducerConfiguration.settings.map(\.entry.name).filter {
        $0 != "transactional.id"
    }
    static let workerNames = (WorkerSetting.common + WorkerSetting.distributed).entries.map(\.name)

    /// Returns the names of the settings of the three kinds of clients, such as `consumer.client.id`.
    private static func clientSettingNames(before prefix: String = "", after infix: String = "")
        -> [String]
    {
        let roles = ["consumer": consumerNames, "producer": producerNames, "admin": []]
        return roles.flatMap { role, own in
            (connectionNames + clientNames + own).map { "\(prefix)\(role).\(infix)\($0)" }
        }
    }

    private static let converterPrefixes = [
        "key.converter.", "value.converter.", "header.converter.",
    ]

    static let cluster = MirrorSettingScope(
        names: Set(workerNames + connectionNames + clientNames + clientSettingNames()),
        prefixes: converterPrefixes + [
            "offset.storage.", "config.storage.", "status.storage.", "config.providers",
            "listeners.https.", "inter.worker.", "plugin.", "metric",
        ], advice: "Neither a worker nor a client of MirrorMaker reads this setting.")

    static let flow: MirrorSettingScope = {
        let tables = [
            ConnectorSetting.common, ConnectorSetting.source, MirrorSetting.source,
            MirrorSetting.checkpoint, MirrorSetting.heartbeat,
        ]
        var names = Set(tables.flatMap(\.entries).map(\.name))
        names.formUnion(clientSettingNames() + clientSettingNames(after: "override."))
        // Warn about `producer.` settings, which apply only to offset syncs and not to the mirrored records.
        names.subtract(producerNames.map { "producer.\($0)" })
        for side in MirrorSetting.Side.allCases {
            names.formUnion(clientSettingNames(before: "\(side)."))
            names.formUnion(connectionNames.map { "\(side).cluster.\($0)" })
        }
        return MirrorSettingScope(
            names: names,
            prefixes: converterPrefixes + [
                "transforms.", "predicates.", "topic.creation.", "config.providers",
                "config.action.", "metric",
            ], advice: "No connector of MirrorMaker reads this setting.")
    }()
}

internal import ConnectAPI
internal import ConnectWorker

/// The parsed properties file of a dedicated MirrorMaker, like Kafka's class of the same name. The settings of each
/// flow's worker and connectors are derived as in Kafka, so that both programs use the same group and topics.
struct MirrorMakerConfig {
    typealias Settings = [String: String]

    struct Flow: Hashable, CustomStringConvertible {
        let (source, target): (String, String)

        var description: String { "\(source)->\(target)" }
    }

    private static let clustersKey = ConfigKey.list("clusters", "The aliases of the clusters.")
        .require("The list must have at most 100 distinct, non-empty aliases.") {
            $0.count <= 100 && Set($0).count == $0.count && !$0.contains("")
        }
    private static let restKey = ConfigKey.boolean(
        "dedicated.mode.enable.internal.rest", default: false,
        "Whether nodes serve the requests that they send each other (KIP-710).")

    private static let clientPrefixes = ["consumer", "producer", "admin"]
    /// The prefixes of the top-level settings that apply to all workers.
    private static let workerPrefixes = [
        "offset.storage", "config.storage", "status.storage", "key.converter", "value.converter",
        "header.converter", "task.", "worker.", "config.providers", "listeners", "rest.",
    ]
    /// The names of the top-level settings that apply to all connectors, apart from connection settings.
    private static let connectorNames = Set(
        (ConnectorSetting.common + MirrorSetting.source + MirrorSetting.checkpoint
            + MirrorSetting.heartbeat).entries.map(\.name))

    private static let topLevel = MirrorSettingScope(
        names: connectorNames.union(MirrorSettingScope.workerNames.filter(isWorkerSetting))
            .union([clustersKey.name, restKey.name, "security.protocol", "bootstrap.servers"]),
        prefixes: workerPrefixes.filter { !["task.", "worker."].contains($0) }
            + ["plugin.", "metric"],
        advice:
            "A worker's or client's setting needs a prefix such as 'B.', and a flow's setting needs a prefix "
            + "such as 'A->B.'. A and B stand for aliases from the setting 'clusters'.")

    let clusters: [String]
    let hasInternalREST: Bool
    private let raw: Settings

    init(_ settings: Settings) throws(ConnectError) {
        let config = try ConfigDefinition([Self.clustersKey, Self.restKey]).parse(settings)
        (raw, clusters, hasInternalREST) = (
            settings, config[Self.clustersKey], config[Self.restKey]
        )
    }

    private func booleanSetting(_ name: String) -> Bool? {
        raw[name].map { $0.trimmedAsInJava.lowercased() == "true" }
    }

    private func isEnabled(_ flow: Flow) -> Bool {
        booleanSetting("\(flow).enabled") ?? booleanSetting("enabled") ?? false
    }

    private var allFlows: [Flow] {
        clusters.flatMap { source in
            clusters.filter { $0 != source }.map { Flow(source: source, target: $0) }
        }
    }

    /// The flows that need a worker. A disabled flow still needs a worker if it emits heartbeats, which is the default.
    var flows: [Flow] {
        let heartbeats = MirrorSetting.emitHeartbeats.isEnabled.name
        return allFlows.filter {
            booleanSetting("\($0).enabled") == true
                || booleanSetting("\($0).\(heartbeats)") ?? booleanSetting(heartbeats) ?? true
        }
    }

    /// Returns a cluster's settings. Connection settings are also copied under the prefix of each kind of client.
    func settings(ofCluster alias: String) -> Settings {
        var settings = raw.withPrefix(alias + ".")
        let shared = settings.merging(raw) { own, _ in own }.filter { isConnectionSetting($0.key) }
        for (name, value) in shared {
            for key in [name] + Self.clientPrefixes.map({ "\($0).\(name)" })
            where settings[key] == nil {
                settings[key] = value
            }
        }
        return settings
    }

    /// Returns the settings of a flow's worker, which keeps its state in the target cluster.
    func workerSettings(_ flow: Flow) -> Settings {
        let converter = "org.apache.kafka.connect.converters.ByteArrayConverter"
        var settings = [
            "client.id": flow.description, "group.id": "\(flow.source)-mm2",
            "offset.storage.topic": "mm2-offsets.\(flow.source).internal",
            "status.storage.topic": "mm2-status.\(flow.source).internal",
            "config.storage.topic": "mm2-configs.\(flow.source).internal",
            "key.converter": converter, "value.converter": converter, "header.converter": converter,
            // Allow connectors to read tokens and keys from files. This is safe, because only the operator writes
            // their settings.
            "connector.client.config.override.allowlist":
                ([ClusterClientSettings.tokenURLSetting]
                + ClusterClientSettings.assertionFileSettings).joined(separator: ","),
        ]
        settings.merge(self.settings(ofCluster: flow.target)) { $1 }
        settings.merge(raw.filter { Self.isWorkerSetting($0.key) }) { $1 }
        // The REST server defaults to the top-level TLS settings, not to the TLS settings of the target cluster.
        if raw.withPrefix("listeners.https.").isEmpty {
            for (name, value) in raw.withPrefix("ssl.") {
                settings["listeners.https.ssl." + name] = value
            }
        }
        return settings
    }

    /// Returns the settings of one of a flow's connectors. Config provider variables remain unresolved.
    func connectorSettings(_ flow: Flow, className: String) -> Settings {
        var settings = [
            "source.cluster.alias": flow.source, "target.cluster.alias": flow.target,
            "enabled": "false",
        ]
        settings.merge(raw.filter { Self.isConnectorSetting($0.key) }) { $1 }
        for (side, alias) in [("source", flow.source), ("target", flow.target)] {
            for (name, value) in self.settings(ofCluster: alias) {
                let isForClient = Self.clientPrefixes.contains(where: name.hasPrefix)
                settings[isForClient ? "\(side).\(name)" : "\(side).cluster.\(name)"] = value
            }
        }
        settings.merge(raw.withPrefix("\(flow).")) { $1 }
        settings["connector.class"] = className
        settings["name"] = String(className.dropFirst(MirrorSetting.packageName.count))
        return settings
    }

    private static func isWorkerSetting(_ name: String) -> Bool {
        workerPrefixes.contains(where: name.hasPrefix)
    }

    private static func isConnectorSetting(_ name: String) -> Bool {
        connectorNames.contains(name) || name.hasPrefix("config.providers")
            || name.hasPrefix("replication.policy")
            || (isConnectionSetting(name) && name != "bootstrap.servers")
    }

    /// Messages about settings that are valid but probably not intended.
    var warnings: [String] {
        let scopes =
            clusters.map { ($0 + ".", MirrorSettingScope.cluster) }
            + allFlows.map { ("\($0).", MirrorSettingScope.flow) }
        var warnings = raw.keys.sorted().compactMap { name in
            let scope = scopes.filter { name.hasPrefix($0.0) }.max { $0.0.count < $1.0.count }
            return (scope?.1 ?? Self.topLevel).warning(for: name, prefix: scope?.0 ?? "")
        }
        if !allFlows.contains(where: isEnabled) {
            warnings.append(
                "No topic is mirrored. Enable a flow with a setting such as A->B.enabled=true.")
        }
        for flow in allFlows where flow.source < flow.target {
            guard let cause = causeOfCycles(in: flow),
                causeOfCycles(in: Flow(source: flow.target, target: flow.source)) != nil
            else { continue }
            warnings.append(
                "\(cause) cannot detect cycles. A topic that both \(flow) and the opposite flow select is "
                    + "copied back and forth without end.")
        }
        return warnings
    }

    /// Returns a description of the replication policy if it cannot detect cycles in an enabled flow, or nil otherwise.
    private func causeOfCycles(in flow: Flow) -> String? {
        func flowSetting(_ name: String) -> String? { raw["\(flow).\(name)"] ?? raw[name] }
        guard isEnabled(flow) else { return nil }
        if flowSetting(MirrorSetting.policy.name)?.contains("IdentityReplicationPolicy") == true {
            return "IdentityReplicationPolicy"
        }
        return flowSetting(MirrorSetting.separator.name) == ""
            ? "A policy with an empty separator" : nil
    }
}

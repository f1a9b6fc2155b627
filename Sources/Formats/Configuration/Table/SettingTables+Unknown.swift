extension SettingTables {
    /// The settings that no longer exist in Kafka 4, each with a hint about its replacement.
    private static let removedSettings: [String: String] = [
        "advertised.host.name": "use advertised.listeners",
        "advertised.port": "use advertised.listeners",
        "broker.id.generation.enable": "set node.id",
        "control.plane.listener.name": "use controller.listener.names",
        "delegation.token.master.key": "use delegation.token.secret.key",
        "host.name": "use listeners",
        "inter.broker.protocol.version": "use feature levels instead",
        "log.message.downconversion.enable": "clients must support record format v2",
        "log.message.format.version": "only record format v2 is written",
        "log.message.timestamp.difference.max.ms":
            "use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
        "port": "use listeners",
        "reserved.broker.max.id": "set node.id",
    ]

    /// The topic configs that no longer exist in Kafka 4, each with a hint about its replacement.
    private static let removedTopicSettings: [String: String] = [
        "message.downconversion.enable": "clients must support record format v2",
        "message.format.version": "only record format v2 is written",
        "message.timestamp.difference.max.ms":
            "use message.timestamp.before.max.ms and message.timestamp.after.max.ms",
    ]

    /// Returns a hint about the replacement of a broker setting that Kafka 4 has removed, or nil for any other name.
    public static func removalHint(ofBrokerSetting name: String) -> String? {
        removedSettings[name].map { "removed in Kafka 4, \($0)" }
    }

    /// Returns a hint about the replacement of a topic config that Kafka 4 has removed, or nil for any other name.
    static func removalHint(ofTopicSetting name: String) -> String? {
        removedTopicSettings[name].map { "removed in Kafka 4, \($0)" }
    }

    /// The classification of a name in `server.properties`.
    public enum NameClassification: Sendable {
        case known(Setting)
        /// A free-form name under a known prefix, such as a plugin's settings.
        case passedThrough
        /// An unknown setting name, which is kept but has no effect. `hint` is shown in the warning and gives an
        /// explanation or a similar known name.
        case unknown(hint: String?)
    }

    /// Classifies a name from `server.properties` as a known, pass-through or unknown setting. The name may have a
    /// listener prefix.
    public static func classify(_ name: String) -> NameClassification {
        if let setting = broker(withListenerPrefix: name) { return .known(setting) }
        let prefixes = ["config.providers.", "rsm.config.", "rlmm.config.", "metrics.context."]
        if prefixes.contains(where: name.hasPrefix) { return .passedThrough }
        if name.hasPrefix(schemaRegistryPrefix) { return .passedThrough }
        if name.hasPrefix("zookeeper.") {
            return .unknown(hint: "ZooKeeper is no longer used")
        }
        if let hint = removalHint(ofBrokerSetting: name) { return .unknown(hint: hint) }
        return .unknown(hint: broker.nearestName(to: name).map { "did you mean \($0)?" })
    }

    /// The broker setting that `name` refers to, with or without a listener prefix; nil if there is none.
    public static func broker(withListenerPrefix name: String) -> Setting? {
        if let setting = broker(name) { return setting }
        guard let (_, bare) = splitListenerPrefix(name) else { return nil }
        if let setting = broker(bare) { return setting }
        // listener.name.<listener>.<mechanism>.<setting>, as SASL has it.
        return bare.firstIndex(of: ".").flatMap { broker(String(bare[bare.index(after: $0)...])) }
    }

    /// Splits a listener-prefixed setting name. For example, `listener.name.external.ssl.key.password` becomes
    /// `external` and `ssl.key.password`.
    public static func splitListenerPrefix(_ name: String) -> (listener: String, name: String)? {
        let prefix = "listener.name."
        guard name.hasPrefix(prefix) else { return nil }
        let rest = name.dropFirst(prefix.count)
        guard let dot = rest.firstIndex(of: "."), dot > rest.startIndex else { return nil }
        return (String(rest[..<dot]), String(rest[rest.index(after: dot)...]))
    }

}

/// The scope of a dynamic broker configuration update: the cluster-wide default or one broker (KIP-226).
public enum DynamicConfigScope: Sendable {
    case clusterDefault
    case broker

    /// Validates a dynamic broker config value and returns its canonical form. The value of an unknown key is returned
    /// unchanged, because Kafka stores such keys for plug-ins.
    ///
    /// - Parameter eligibleLeaderReplicas: if true, `min.insync.replicas` cannot be set for a single broker (KIP-966).
    /// - Throws: if the value is invalid, the setting is read-only, or a per-broker setting is set as the cluster
    ///   default.
    public static func check(
        _ name: String, _ value: String, in scope: DynamicConfigScope,
        eligibleLeaderReplicas: Bool = false
    ) throws(ConfigError) -> String {
        guard let setting = Settings.broker(withListenerPrefix: name) else { return value }
        switch (setting.update, scope) {
        case (.readOnly, _):
            throw ConfigError(
                cannotUpdate: name, allowed: "set in server.properties, followed by a restart")
        case (.perBroker, .clusterDefault):
            throw ConfigError(cannotUpdate: name, allowed: "set for one broker, not for all")
        case (.perBroker, .broker), (.clusterWide, _): break
        }
        if eligibleLeaderReplicas, name == "min.insync.replicas", scope == .broker {
            throw ConfigError(
                cannotUpdate: name,
                allowed:
                    "set per topic or for the whole cluster while eligible leader replicas are on")
        }
        return try setting.check(value)
    }
}

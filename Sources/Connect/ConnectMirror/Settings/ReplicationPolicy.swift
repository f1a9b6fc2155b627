/// The rules that name mirrored and internal topics (KIP-382, KIP-690). This type corresponds to Kafka's
/// `DefaultReplicationPolicy` and `IdentityReplicationPolicy`.
struct ReplicationPolicy: Sendable {
    static let heartbeatsTopic = "heartbeats"

    /// True for the identity policy, which adds a prefix only to heartbeat topics.
    var keepsNames = false
    var separator = "."
    /// The separator in the names of the offset-syncs and checkpoints topics.
    var internalSeparator = "."

    func remoteTopic(_ topic: String, from source: String) -> String {
        usesAliasPrefixes(topic) ? source + separator + topic : topic
    }

    func offsetSyncsTopic(peer alias: String) -> String {
        ["mm2-offset-syncs", alias, "internal"].joined(separator: internalSeparator)
    }

    func checkpointsTopic(source alias: String) -> String {
        [alias, "checkpoints", "internal"].joined(separator: internalSeparator)
    }

    /// Returns true for the internal topics of Kafka and of MirrorMaker, which are never mirrored.
    func isInternal(_ topic: String) -> Bool {
        topic.hasPrefix("__") || topic.hasPrefix(".")
            || topic.hasSuffix(checkpointsTopic(source: ""))
            || (topic.hasPrefix("mm2") && topic.hasSuffix(internalSeparator + "internal"))
    }

    /// Returns true for `heartbeats` and its mirrored copies.
    func isHeartbeats(_ topic: String) -> Bool {
        splitAliases(of: topic).original == Self.heartbeatsTopic
    }

    /// Returns true if the topic was mirrored from the cluster `alias`, so that mirroring it back would form a cycle.
    func wasMirrored(from alias: String, _ topic: String) -> Bool {
        let aliases = splitAliases(of: topic).aliases
        guard !aliases.isEmpty else { return false }
        // Split the alias too, because an alias that contains the separator spans several parts of the topic name.
        let parts = alias.split(separator: separator, omittingEmptySubsequences: false)
        return aliases.indices.contains { aliases[$0...].starts(with: parts) }
    }

    private func usesAliasPrefixes(_ topic: String) -> Bool {
        !keepsNames || topic.hasSuffix(Self.heartbeatsTopic)
    }

    /// Splits a name such as `B.A.orders` into the aliases of the upstream clusters and the original name.
    private func splitAliases(of topic: String) -> (aliases: [Substring], original: Substring) {
        guard usesAliasPrefixes(topic), !separator.isEmpty else { return ([], topic[...]) }
        var parts = topic.split(separator: separator, omittingEmptySubsequences: false)
        // Trailing separators belong to the original name.
        while parts.last?.isEmpty == true { parts.removeLast() }
        guard let last = parts.popLast() else { return ([], topic[...]) }
        return (parts, topic[last.startIndex...])
    }
}

internal import Model

/// The settings of a topic that uses tiered storage (KIP-405). Special values such as -2, which mean "use another
/// setting", are already resolved.
public struct TieringConfiguration: Hashable, Sendable {
    /// How long a replica keeps an uploaded segment (`local.retention.ms`), or nil for no limit.
    public var localRetention: Duration?
    /// The size to which a replica reduces its local log (`local.retention.bytes`), or nil for no limit.
    public var localRetentionBytes: Int64?
    /// True if no further segments are uploaded (`remote.log.copy.disable`, KIP-950).
    public var isCopyDisabled = false
    /// The age at which a segment is uploaded (`remote.copy.lag.ms`, KIP-1241), or nil if the age does not matter.
    public var copyLag: Duration? = .zero
    /// A segment is uploaded once this many bytes follow it in the log (`remote.copy.lag.bytes`). Nil if the size does
    /// not matter.
    public var copyLagBytes: Int64?

    public init() {}
}

extension BrokerSettings {
    /// Whether the node has tiered storage. Setting `remote.log.storage.url` enables tiered storage too.
    public var isTieredStorageEnabled: Bool {
        flag("remote.log.storage.system.enable") || text("remote.log.storage.url") != nil
    }

    /// The grace period for which the objects of a deleted remote segment remain in the object store.
    ///
    /// The value is `remote.log.delete.delay.ms`. If the operator has set only `log.segment.delete.delay.ms`, that
    /// setting applies instead.
    public var remoteDeleteDelay: Duration {
        let (own, local) = ("remote.log.delete.delay.ms", "log.segment.delete.delay.ms")
        return duration(explicitValue(own) == nil && explicitValue(local) != nil ? local : own)
    }
}

extension TopicConfiguration {
    /// Returns the errors in the tiered storage settings, by the same rules as Kafka's `LogConfig`.
    func tieringConflicts(broker: BrokerSettings) -> [ConfigError] {
        guard let tiering else { return [] }
        var errors: [ConfigError] = []
        if !broker.isTieredStorageEnabled {
            errors.append(
                ConfigError(
                    "remote.storage.enable", value: "true",
                    allowed: "false, because tiered storage is disabled on the controller. "
                        + "Set remote.log.storage.url on all nodes to enable it"))
        }
        if isCompacted {
            errors.append(
                ConfigError(
                    "cleanup.policy", value: "compact",
                    allowed: "delete or empty, because the topic has remote.storage.enable=true"))
        }
        return errors
            + tiering.conflicts(
                unit: "ms", total: retention?.inMilliseconds,
                local: tiering.localRetention?.inMilliseconds, lag: tiering.copyLag?.inMilliseconds)
            + tiering.conflicts(
                unit: "bytes", total: retentionBytes.map(Int64.init),
                local: tiering.localRetentionBytes, lag: tiering.copyLagBytes)
    }
}

extension TieringConfiguration {
    /// Checks the total retention, the local retention and the copy lag of one `unit` against each other. Nil means no
    /// limit.
    fileprivate func conflicts(unit: String, total: Int64?, local: Int64?, lag: Int64?)
        -> [ConfigError]
    {
        let name: String
        let allowed: String
        if let total, local ?? .max > total {
            (name, allowed) = ("local.retention.", "-2, or at most retention.\(unit), \(total)")
        } else if isCopyDisabled, local != total {
            (name, allowed) = (
                "local.retention.",
                "-2, or equal to retention.\(unit), because remote.log.copy.disable is true"
            )
        } else if let local, let lag, lag > local {
            let limit = "at most the local retention, \(local)"
            return [ConfigError("remote.copy.lag." + unit, value: String(lag), allowed: limit)]
        } else {
            return []
        }
        return [ConfigError(name + unit, value: String(local ?? -1), allowed: allowed)]
    }
}

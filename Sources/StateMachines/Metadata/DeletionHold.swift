public import Model

/// The set of nodes that must not delete records, because the cluster metadata may be outdated after a quorum recovery
/// (docs/design/quorum.md).
///
/// `martlet storage recover-quorum` adds all nodes to the set. Later, `martlet metadata-quorum confirm-recovery`
/// removes all nodes except the brokers that are down.
///
/// The set is stored as a cluster-wide broker config in the recovered metadata itself. Every node that loads the
/// recovered metadata thus learns at the same moment that it must not delete records.
public struct DeletionHold: Hashable, Sendable {
    /// The name of the config that suspends the deletion of records after a recovery of the metadata quorum. The
    /// config's value lists the IDs of the affected brokers, and `*` stands for all nodes.
    ///
    /// The command `martlet metadata-quorum confirm-recovery` allows deletion again. Brokers that are down during that
    /// command stay in the list.
    public static let configName = "quorum.recovery.unconfirmed.brokers"
    /// The name of the config that stores the metadata offset of the latest quorum recovery. The config stays set after
    /// an operator has confirmed the recovery.
    public static let recoveryOffsetConfigName = "quorum.recovery.offset"

    /// True if the deletion of records is suspended on all nodes, including the controllers and any brokers that are
    /// missing from the metadata. If the value is false, deletion is suspended only on the brokers in `brokers`.
    ///
    /// A recovery of the metadata quorum sets this value to true. The first run of `martlet metadata-quorum
    /// confirm-recovery` sets it to false.
    public let coversAllNodes: Bool
    /// The brokers that must not delete records, because their metadata may be outdated after a recovery of the
    /// metadata quorum.
    ///
    /// An operator lifts this restriction with `martlet metadata-quorum confirm-recovery`. That command removes a
    /// broker from this set only if the broker is running.
    public let brokers: Set<BrokerID>

    public init(coversAllNodes: Bool, brokers: Set<BrokerID>) {
        self.coversAllNodes = coversAllNodes
        self.brokers = brokers
    }

    /// Parses the value of the config `quorum.recovery.unconfirmed.brokers`, which lists the IDs of the brokers that
    /// must not delete records. The entry `*` stands for all nodes. A malformed entry is treated as `*`.
    public init(configValue: String?) {
        let entries = (configValue ?? "").split { $0 == "," || $0 == " " }
        let ids = entries.compactMap { Int32($0) }.map { BrokerID($0) }
        self.init(coversAllNodes: ids.count < entries.count, brokers: Set(ids))
    }

    /// The value for the config `configName`, or nil if deletions are not suspended on any node.
    public var configValue: String? {
        let entries = (coversAllNodes ? ["*"] : []) + brokers.sorted().map { "\($0.rawValue)" }
        return entries.isEmpty ? nil : entries.joined(separator: ",")
    }

    /// Returns true if `node` must suspend automatic deletions of records, such as retention and compaction. The reason
    /// is that the node's metadata may be outdated after a recovery of the metadata quorum.
    public func covers(_ node: BrokerID) -> Bool { coversAllNodes || brokers.contains(node) }

    /// Returns the brokers that still must not delete records after `martlet metadata-quorum confirm-recovery`.
    ///
    /// After a recovery of the metadata quorum, brokers delete no records permanently. If a broker must remove records
    /// from a log, it saves a copy. The command checks each reachable broker for such copies, and allows only these
    /// brokers to delete records again. An unchecked broker might have copies that the operator has not seen.
    ///
    /// - Parameter examined: The brokers that the command has checked.
    /// - Parameter registered: All registered brokers.
    public func confirmed(for examined: Set<BrokerID>, among registered: [BrokerID]) -> DeletionHold
    {
        DeletionHold(
            coversAllNodes: false,
            brokers: brokers.union(registered.filter(covers)).subtracting(examined))
    }
}

extension MetadataImage {
    /// The nodes that must not delete records, because their metadata may be outdated after `martlet storage
    /// recover-quorum`. The restriction lasts until an operator confirms the recovery.
    public var deletionHold: DeletionHold {
        DeletionHold(configValue: config(DeletionHold.configName, of: ConfigResource(.broker, "")))
    }

    /// The metadata offset at which the quorum was last recovered, or nil if the quorum was never recovered.
    public var recoveryOffset: Offset? {
        config(DeletionHold.recoveryOffsetConfigName, of: ConfigResource(.broker, ""))
            .flatMap { Int64($0) }.map { Offset($0) }
    }
}

public import Model

/// The set of nodes that must not delete records, because the metadata comes from a quorum recovery and may be outdated
/// (docs/design/quorum.md).
///
/// `storage recover-quorum` starts the hold, and `metadata-quorum confirm-recovery` ends it for the brokers that are
/// running. The hold is a cluster-wide broker config, so it arrives in the same snapshot as the metadata that may be
/// outdated. No node can therefore act on that metadata without knowing the hold.
public struct DeletionHold: Hashable, Sendable {
    /// The config that stores the hold as a list of broker IDs. The entry `*` stands for all nodes.
    public static let configName = "quorum.recovery.unconfirmed.brokers"
    /// The config that stores the metadata offset of the latest recovery. It stays set after the confirmation.
    public static let recoveryOffsetConfigName = "quorum.recovery.offset"

    /// True until the first confirmation. The hold then also covers the controllers, and the brokers that the recovered
    /// metadata does not know.
    public let coversAllNodes: Bool
    /// The brokers that stay covered until a confirmation has examined them.
    public let brokers: Set<BrokerID>

    public init(coversAllNodes: Bool, brokers: Set<BrokerID>) {
        self.coversAllNodes = coversAllNodes
        self.brokers = brokers
    }

    /// Parses the config's value. Every entry that is not a broker ID counts as `*`, so a malformed value deletes
    /// nothing.
    public init(configValue: String?) {
        let entries = (configValue ?? "").split { $0 == "," || $0 == " " }
        let ids = entries.compactMap { Int32($0) }.map { BrokerID($0) }
        self.init(coversAllNodes: ids.count < entries.count, brokers: Set(ids))
    }

    /// The config's value, or nil if the hold covers no node.
    public var configValue: String? {
        let entries = (coversAllNodes ? ["*"] : []) + brokers.sorted().map { "\($0.rawValue)" }
        return entries.isEmpty ? nil : entries.joined(separator: ",")
    }

    /// Returns true if the node must keep the records that the metadata would make it delete.
    public func covers(_ node: BrokerID) -> Bool { coversAllNodes || brokers.contains(node) }

    /// Returns the hold that remains after an operator has confirmed the recovery.
    ///
    /// - Parameters:
    ///   - examined: The brokers whose set-aside records the confirmation has checked.
    ///   - registered: All registered brokers. A covered broker that was not examined stays covered, because it may
    ///     have records that the operator has not seen.
    public func confirmed(for examined: Set<BrokerID>, among registered: [BrokerID]) -> DeletionHold
    {
        DeletionHold(
            coversAllNodes: false,
            brokers: brokers.union(registered.filter(covers)).subtracting(examined))
    }
}

extension MetadataImage {
    /// The nodes that must not delete records because of an unconfirmed quorum recovery.
    public var deletionHold: DeletionHold {
        DeletionHold(configValue: config(DeletionHold.configName, of: ConfigResource(.broker, "")))
    }

    /// The metadata offset at which the quorum was last recovered, or nil if the quorum was never recovered.
    public var recoveryOffset: Offset? {
        config(DeletionHold.recoveryOffsetConfigName, of: ConfigResource(.broker, ""))
            .flatMap { Int64($0) }.map { Offset($0) }
    }
}

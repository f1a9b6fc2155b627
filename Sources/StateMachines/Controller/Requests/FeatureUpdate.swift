public import Model

/// A request to change the finalized level of a feature (KIP-584, KIP-778).
public struct FeatureUpdate: Hashable, Sendable {
    /// The upgrade type. The raw values match the protocol's.
    public enum Kind: Int8, Sendable {
        /// Allows only an upgrade.
        case upgrade = 1
        /// Allows a downgrade that loses no metadata.
        case safeDowngrade = 2
        /// Allows a downgrade even if it loses metadata.
        case unsafeDowngrade = 3
    }

    public let feature: String
    public let level: Int16
    /// The upgrade type, or nil if this build does not recognize it. An update with a nil type is rejected.
    public let kind: Kind?

    public init(_ feature: String, to level: Int16, _ kind: Kind?) {
        self.feature = feature
        self.level = level
        self.kind = kind
    }
}

/// The Raft state that feature updates need and that the metadata image does not contain.
public struct QuorumMembership: Hashable, Sendable {
    /// The level of `kraft.version`, which the quorum keeps in control records of its own.
    public let kraftVersion: Int16
    public let voters: [BrokerID]
    /// The reason why `kraft.version` cannot be raised by one now, or nil if it can.
    public let upgradeRejectionReason: String?

    public init(kraftVersion: Int16, voters: [BrokerID], upgradeRejectionReason: String? = nil) {
        self.kraftVersion = kraftVersion
        self.voters = voters
        self.upgradeRejectionReason = upgradeRejectionReason
    }
}

public import Model

/// One group in the result of `listGroups`.
public struct GroupListing: Hashable, Sendable {
    /// The types of groups, as Kafka's clients and tools name them.
    public static let types = ["Classic", "Consumer", "Share", "Streams"]

    public let id: Identifier
    /// The protocol type: `consumer` for consumers, or empty for a group that only stores offsets.
    public let protocolType: Identifier
    /// Kafka's name of the group state, such as `Stable` or `Empty`. Empty if the broker does not report it.
    public let state: String
    /// The group type (`Classic`, `Consumer`, `Share` or `Streams`), or empty if the broker does not report the type.
    public let type: String
}

/// A group with its members.
public struct GroupDescription: Hashable, Sendable {
    public struct Member: Hashable, Sendable {
        public let id: Identifier
        public let instanceID: Identifier?
        public let clientID: Identifier
        /// The client's host as the broker reports it, with a leading slash.
        public let host: Identifier
        /// The assigned partitions in ascending order, or nil if the assignment could not be decoded.
        public let assignment: [TopicPartition]?
        /// The member epoch, or nil in a classic group. `target` (the target assignment) and `isUpgraded` (whether the
        /// member uses the KIP-848 protocol) are also nil in a classic group.
        public let epoch: Int32?
        public let target: [TopicPartition]?
        public let isUpgraded: Bool?
    }

    public let id: Identifier
    public let isClassic: Bool
    public let state: String
    /// The server-side assignor, or the protocol that the members of a classic group selected.
    public let assignor: String
    /// The group epoch, or nil for a classic group.
    public let epoch: Int32?
    public let targetEpoch: Int32?
    /// The group's members, sorted by member ID.
    public let members: [Member]
    public let coordinator: NodeDescription
    /// The recent rebalances, oldest first. Empty unless the history was requested from a Martlet broker.
    public var history: [GroupRebalance] = []
    /// The rebalance in progress. Nil if there is none, or unless the history was requested from a Martlet broker.
    public var currentRebalance: CurrentGroupRebalance?
}

/// A rebalance that has not completed yet.
public struct CurrentGroupRebalance: Hashable, Sendable {
    /// A human-readable description of what triggered the rebalance.
    public let cause: String
    /// The member that triggered the rebalance, or empty if no member did.
    public let member: Identifier
    public let elapsed: Duration
    /// The time until the current phase of a classic group's rebalance times out, or nil for other groups.
    public let remaining: Duration?
    /// The members of a classic group that have not rejoined, or its leader if the assignment is missing.
    public let awaitedMembers: [Identifier]
}

/// A completed rebalance of a group, with its cause and duration.
public struct GroupRebalance: Hashable, Sendable {
    public let startTime: Timestamp
    public let duration: Duration
    /// A human-readable description of what triggered the rebalance.
    public let cause: String
    /// The member that triggered the rebalance, or empty if no member did.
    public let member: Identifier
    /// The last member that the rebalance waited for, or empty if it did not wait.
    public let waitedFor: Identifier
    /// True if the last member that the rebalance waited for timed out and was removed from the group.
    public let hasTimedOut: Bool
    /// The generation or group epoch after the rebalance.
    public let generation: Int32
    /// The number of members after the rebalance.
    public let memberCount: Int
}

/// The identifier of a member to remove from a classic group.
public enum MemberToRemove: Hashable, Sendable {
    case memberID(Identifier)
    /// A static member, identified by its instance ID.
    case instanceID(Identifier)
}

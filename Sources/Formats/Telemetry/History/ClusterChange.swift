public import Model

/// The changes that one metadata batch made, or the differences between two observations of a cluster.
public struct ClusterChange: Sendable {
    /// The state of a registered broker that may not lead partitions.
    public enum BrokerState: Hashable, Sendable {
        case shuttingDown
        case fenced
    }

    /// A change of a broker's registration.
    public enum BrokerEvent: Hashable, Sendable, CaseIterable {
        /// A new process registered with the broker's ID.
        case registered
        case unfenced
        /// The broker was fenced without a controlled shutdown.
        case fenced
        case shutdownStarted
        case shutdownCompleted
        case logDirectoryFailed
        case unregistered
    }

    /// The part of a partition's metadata that the history tracks.
    public struct PartitionState: Hashable, Sendable {
        /// The leader, or `.none` if the partition has none.
        public var leader: BrokerID
        public var replicas: [BrokerID]
        public var isr: [BrokerID]
        public var isReassigning: Bool

        public init(
            leader: BrokerID, replicas: [BrokerID], isr: [BrokerID], isReassigning: Bool = false
        ) {
            (self.leader, self.replicas) = (leader, replicas)
            (self.isr, self.isReassigning) = (isr, isReassigning)
        }
    }

    /// A change of state that several partitions have in common.
    public struct Transition: Sendable {
        public let before: PartitionState
        public let after: PartitionState
        public fileprivate(set) var partitions: [TopicPartition]
    }

    public let time: Timestamp
    /// The epoch of a newly elected controller, and its node ID if that is known.
    public var newController: (epoch: Term, id: BrokerID?)?
    public var brokerEvents: [(broker: BrokerID, event: BrokerEvent)] = []
    /// The brokers that are not active after the change.
    public var inactiveBrokers: [BrokerID: BrokerState] = [:]
    public var createdTopics: [Identifier] = []
    public var deletedTopics: [Identifier] = []
    public private(set) var transitions: [Transition] = []

    public init(time: Timestamp) { self.time = time }

    /// Sets `transitions`. Partitions whose state is unchanged are omitted.
    public mutating func setTransitions(
        _ changes: [(partition: TopicPartition, before: PartitionState, after: PartitionState)]
    ) {
        transitions = []
        var indexes: [[PartitionState]: Int] = [:]
        for (partition, before, after) in changes where before != after {
            if let index = indexes[[before, after]] {
                transitions[index].partitions.append(partition)
            } else {
                indexes[[before, after]] = transitions.count
                transitions.append(
                    Transition(before: before, after: after, partitions: [partition]))
            }
        }
    }

    var isEmpty: Bool {
        newController == nil && brokerEvents.isEmpty && createdTopics.isEmpty
            && deletedTopics.isEmpty && transitions.isEmpty
    }

    /// An estimate of the memory that the change occupies, in bytes.
    var estimatedSize: Int {
        let names = createdTopics.count + deletedTopics.count
        let entries = brokerEvents.count + inactiveBrokers.count
        return transitions.reduce(256 + 64 * names + 16 * entries) {
            $0 + 256 + 24 * $1.partitions.count
        }
    }
}

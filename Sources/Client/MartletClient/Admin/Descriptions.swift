internal import ClientRuntime
internal import Model

/// A cluster's identity and its brokers.
public struct ClusterDescription: Hashable, Sendable {
    /// A broker and its advertised address.
    public struct Broker: Hashable, Sendable {
        public let id: Int32
        public let host: String
        public let port: UInt16
        public let rack: String?
    }

    public let id: String
    public let brokers: [Broker]

    init(_ cluster: ClientRuntime::ClusterDescription) {
        id = cluster.clusterID
        brokers = cluster.nodes.map {
            Broker(
                id: $0.id.rawValue, host: $0.address.host, port: $0.address.port,
                rack: $0.rack?.text)
        }
    }
}

/// A topic and the placement of its partitions.
public struct TopicDescription: Hashable, Sendable {
    /// A partition with the broker IDs of its replicas.
    public struct Partition: Hashable, Sendable {
        public let partition: Int32
        /// The leader, or nil if the partition is offline.
        public let leader: Int32?
        public let replicas: [Int32]
        public let inSyncReplicas: [Int32]
    }

    public let name: String
    /// True for the cluster's own topics, such as `__consumer_offsets`.
    public let isInternal: Bool
    public let partitions: [Partition]

    init(_ topic: ClientRuntime::TopicDescription) {
        name = topic.name.text
        isInternal = topic.isInternal
        partitions = topic.partitions.map {
            Partition(
                partition: $0.partition, leader: $0.leader == .none ? nil : $0.leader.rawValue,
                replicas: $0.replicas.map(\.rawValue),
                inSyncReplicas: $0.inSyncReplicas.map(\.rawValue))
        }
    }
}

/// A summary of a group.
public struct GroupListing: Hashable, Sendable {
    public let id: String
    /// The group's type as the broker names it: `classic`, `consumer`, `share` or `streams`.
    public let type: String
    /// The group's state as the broker names it, such as `Stable` or `Empty`.
    public let state: String

    init(_ group: ClientRuntime::GroupListing) {
        id = group.id.text
        type = group.type.lowercased()
        state = group.state
    }
}

/// A consumer group and its members.
public struct ConsumerGroupDescription: Hashable, Sendable {
    /// A member and its partitions.
    public struct Member: Hashable, Sendable {
        public let id: String
        public let clientID: String
        public let host: String
        public let assignment: [TopicPartition]
    }

    public let id: String
    /// The group's state as the broker names it, such as `Stable` or `Empty`.
    public let state: String
    public let members: [Member]

    init(_ group: GroupDescription) {
        id = group.id.text
        state = group.state
        members = group.members.map { member in
            Member(
                id: member.id.text, clientID: member.clientID.text, host: member.host.text,
                assignment: (member.assignment ?? []).map { TopicPartition($0) })
        }
    }
}

/// The offset that ``KafkaAdmin/listOffsets(of:at:)`` looks up.
public enum OffsetQuery: Hashable, Sendable {
    /// The offset of the oldest record that the partition retains.
    case beginning
    /// The offset of the next record to be written.
    case end
    /// The offset of the first record at or after this time in milliseconds since the Unix epoch.
    case timestamp(Int64)

    func validated() throws(KafkaError) -> OffsetSpec {
        switch self {
        case .beginning: return .earliest
        case .end: return .latest
        case .timestamp(let time):
            _ = try SeekPosition.timestamp(time).validated()
            return .timestamp(Timestamp(time))
        }
    }
}

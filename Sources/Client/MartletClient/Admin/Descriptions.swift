internal import ClientRuntime
internal import Model

/// A cluster's identity and its brokers.
public struct ClusterDescription: Hashable, Sendable {
    /// A broker and its advertised address.
    public struct Broker: Hashable, Sendable {
        /// The broker's node ID.
        public let id: Int32
        /// The advertised host name or IP address.
        public let host: String
        /// The advertised port.
        public let port: UInt16
        /// The broker's `broker.rack`, or nil if it has none.
        public let rack: String?
    }

    /// The cluster ID.
    public let id: String
    /// The brokers that are currently available.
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
        /// The partition's number, starting at 0.
        public let partition: Int32
        /// The leader, or nil if the partition is offline.
        public let leader: Int32?
        /// The brokers that have a replica. The first broker is the preferred leader.
        public let replicas: [Int32]
        /// The brokers whose replicas are in sync with the leader.
        public let inSyncReplicas: [Int32]
    }

    /// The name of the topic.
    public let name: String
    /// True for the cluster's own topics, such as `__consumer_offsets`.
    public let isInternal: Bool
    /// The partitions of the topic.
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
    /// The group ID.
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
        /// The member ID.
        public let id: String
        /// The member's `client.id`.
        public let clientID: String
        /// The address from which the member has connected.
        public let host: String
        /// The partitions that are assigned to the member.
        public let assignment: [TopicPartition]
    }

    /// The group ID.
    public let id: String
    /// The group's state as the broker names it, such as `Stable` or `Empty`.
    public let state: String
    /// The current members of the group.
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

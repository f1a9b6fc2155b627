internal import Diagnostics
internal import ClientCore
internal import ClientRuntime
internal import Health
internal import Model
internal import Wire
internal import WireMessages

/// The measurement of how many records followers are behind their leaders.
enum FollowerLag {
    /// The special replica ID with which ListOffsets may query a follower. The response then contains the follower's
    /// log end offset.
    private static let debuggingReplicaID: Int32 = -2

    /// Returns each replica's lag in records. An element is nil if the replica's broker or its leader did not respond.
    static func load(
        _ replicas: [(partition: TopicPartition, broker: Int32)], in topology: Topology,
        using admin: Admin
    ) async -> [Int64?] {
        let up = Set(topology.upBrokers.map(\.rawValue))
        var requested: [Int32: Set<TopicPartition>] = [:]
        for (partition, broker) in replicas {
            guard let leader = topology[partition]?.leader, up.contains(leader), up.contains(broker)
            else { continue }
            for node in [broker, leader] { requested[node, default: []].insert(partition) }
        }
        let responses = await concurrently(Array(requested)) { pair throws(ClientError) in
            try await admin.send(endOffsetsRequest(for: pair.value), to: .node(BrokerID(pair.key)))
                .message
        }
        var ends: [Int32: [TopicPartition: Int64]] = [:]
        for case (let pair, .success(let response)) in responses {
            for topic in response.topics {
                for entry in topic.partitions where entry.errorCode == .none && entry.offset >= 0 {
                    ends[pair.key, default: [:]][TopicPartition(topic.name, entry.partitionIndex)] =
                        entry.offset
                }
            }
        }
        return replicas.map { partition, broker in
            guard let leader = topology[partition]?.leader, let end = ends[leader]?[partition],
                let position = ends[broker]?[partition]
            else { return nil }
            return max(0, end - position)
        }
    }

    private static func endOffsetsRequest(for partitions: Set<TopicPartition>) -> ListOffsetsRequest
    {
        ListOffsetsRequest(
            replicaID: debuggingReplicaID,
            topics: Dictionary(grouping: partitions, by: \.topic).map { name, partitions in
                ListOffsetsRequest.ListOffsetsTopic(
                    name: name,
                    partitions: partitions.map { partition in
                        ListOffsetsRequest.ListOffsetsPartition(
                            partitionIndex: partition.partition,
                            timestamp: OffsetSpec.latest.wireValue)
                    })
            })
    }
}

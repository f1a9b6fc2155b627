internal import Diagnostics
internal import ClientRuntime
internal import Health
internal import Model
internal import Wire
internal import WireMessages

/// A non-negative number, such as an offset or a size, for each partition of some topics.
struct PerPartitionNumbers: Sendable {
    /// The number that is stored for each partition, indexed by topic and partition number. An unknown value is -1.
    private var values: [Identifier: [Int64]] = [:]

    init(of topics: [Topology.Topic] = []) {
        for topic in topics {
            values[topic.name] = Array(repeating: -1, count: topic.partitions.count)
        }
    }

    /// The value for a partition, or nil if the value is unknown. The setter ignores negative values and unknown
    /// partitions.
    subscript(topic: Identifier, partition: Int32) -> Int64? {
        get {
            guard let all = values[topic], all.indices.contains(Int(partition)) else { return nil }
            return all[Int(partition)] < 0 ? nil : all[Int(partition)]
        }
        set {
            guard let newValue, newValue >= 0, partition >= 0,
                partition < values[topic]?.count ?? 0
            else { return }
            values[topic]?[Int(partition)] = newValue
        }
    }

    subscript(partition: TopicPartition) -> Int64? {
        self[partition.topic, partition.partition]
    }

    /// Returns true if the partition belongs to one of the topics, even if its value is unknown.
    func covers(_ partition: TopicPartition) -> Bool {
        values[partition.topic]?.indices.contains(Int(partition.partition)) == true
    }

    /// Returns the sum of a topic's values, or nil if any value is unknown.
    func sum(of topic: Identifier) -> Int64? {
        values[topic]?.map { $0 < 0 ? nil : $0 }.total
    }

    /// Returns the total increase of a topic's values since `earlier`, or nil if any value is unknown.
    func increase(of topic: Identifier, since earlier: PerPartitionNumbers) -> Int64? {
        values[topic]?.indices.map {
            increase(of: TopicPartition(topic, Int32($0)), since: earlier)
        }.total
    }

    func increase(of partition: TopicPartition, since earlier: PerPartitionNumbers) -> Int64? {
        guard let new = self[partition], let old = earlier[partition] else { return nil }
        return max(0, new - old)
    }
}

extension [Int64?] {
    /// The sum of these non-negative numbers, or nil if any number is unknown. A sum over only the partitions that
    /// responded would look like the real total.
    var total: Int64? {
        reduce(Int64?(0)) { sum, number in number.flatMap { sum?.addingSaturating($0) } }
    }
}

extension Int64 {
    /// Adds two non-negative numbers. The result is at most `Int64.max`.
    func addingSaturating(_ other: Int64) -> Int64 {
        let (sum, overflow) = addingReportingOverflow(other)
        return overflow ? .max : sum
    }
}

extension PerPartitionNumbers {
    /// Looks up an offset for every partition of `topics`, with one concurrent ListOffsets request for each leader.
    ///
    /// Unlike `Admin.listOffsets`, this method does not retry. The offsets of a failed leader remain unknown.
    static func offsets(
        _ spec: OffsetSpec, of topics: [Topology.Topic],
        isolation: IsolationLevel = .readUncommitted, using admin: Admin
    ) async -> PerPartitionNumbers {
        var requests: [Int32: ListOffsetsRequest] = [:]
        let empty = ListOffsetsRequest(replicaID: -1, isolationLevel: isolation.rawValue)
        for topic in topics {
            var byLeader: [Int32: ListOffsetsRequest.ListOffsetsTopic] = [:]
            for (number, partition) in topic.partitions.enumerated() where partition.leader >= 0 {
                byLeader[partition.leader, default: .init()].partitions.append(
                    .init(partitionIndex: Int32(number), timestamp: spec.wireValue))
            }
            for (leader, var entry) in byLeader {
                entry.name = topic.name
                requests[leader, default: empty].topics.append(entry)
            }
        }
        let responses = await concurrently(Array(requests)) { pair throws(ClientError) in
            try await admin.send(pair.value, to: .node(BrokerID(pair.key)), within: brokerTimeout)
        }
        var found = PerPartitionNumbers(of: topics)
        for topic in responses.flatMap({ $0.result.value?.message.topics ?? [] }) {
            for entry in topic.partitions where entry.errorCode == .none {
                found[topic.name, entry.partitionIndex] = entry.offset
            }
        }
        return found
    }
}

/// The timeout of requests that go to every broker. The timeout is short, so that one failed broker delays a page only
/// briefly.
let brokerTimeout = Duration.seconds(3)

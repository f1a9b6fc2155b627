import InternalRecords
import Model

@testable import Groups
@testable import Metadata

/// A simulated KIP-848 consumer that applies every assignment change immediately.
struct FakeConsumer {
    let id: Identifier
    var instance: Identifier?
    var epoch: Int32 = 0
    var owned = PartitionSet()
    var error = ErrorCode.none
    /// The heartbeat interval from the last response.
    var interval = Duration.zero
}

extension GroupCoordinatorFixture {
    /// Builds a metadata image with the given topics. Each topic's ID is derived from its position in the list.
    static func image(_ topics: [(name: Identifier, partitions: Int32)]) throws -> MetadataImage {
        var image = MetadataImage()
        for (place, topic) in topics.enumerated() {
            var record = TopicRecord()
            record.name = topic.name
            record.topicID = UUID(high: 9, low: UInt64(place + 1))
            try image.apply(.topic(record))
            for number in 0..<topic.partitions {
                var partition = PartitionRecord()
                partition.partitionID = number
                partition.topicID = record.topicID
                partition.replicas = [1]
                partition.isr = [1]
                partition.leader = 1
                partition.leaderEpoch = 0
                partition.partitionEpoch = 0
                partition.directories = [UUID(high: 9, low: 999)]
                try image.apply(.partition(partition))
            }
        }
        return image
    }

    /// Sets a group-level configuration override in the image.
    static func set(
        _ name: String, _ value: String, of group: Identifier = "g", in image: inout MetadataImage
    ) throws {
        var record = ConfigRecord()
        record.resourceType = ConfigResourceKind.group.rawValue
        record.resourceName = group
        record.name = name
        record.value = value
        try image.apply(.config(record))
    }

    /// Sends one heartbeat and applies the response. A joining heartbeat carries all fields.
    func sendHeartbeat(
        _ consumer: inout FakeConsumer, in group: Identifier = "g", topics: [Identifier]? = nil,
        change: (inout ConsumerHeartbeat) -> Void = { _ in }
    ) {
        var request = ConsumerHeartbeat(group)
        request.memberID = consumer.id
        request.instanceID = consumer.instance
        request.epoch = consumer.epoch
        request.client = GroupClientInfo(id: "c", host: "/h")
        request.owned = consumer.owned
        if consumer.epoch == 0 {
            request.rebalanceTimeout = .seconds(60)
            request.topics = topics ?? ["t"]
            request.owned = PartitionSet()
        } else {
            request.topics = topics
        }
        change(&request)
        let submitted = request
        let ticket = submit { $0.heartbeat(submitted, $1, now: $2, time: $3) }
        guard case .heartbeat(let reply)? = replies[ticket] else { return }
        consumer.error = reply.error
        guard reply.error == .none else { return }
        consumer.epoch = reply.epoch
        consumer.interval = reply.interval
        if let assignment = reply.assignment { consumer.owned = assignment }
    }
}

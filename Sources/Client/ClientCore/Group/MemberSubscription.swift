package import Bytes
internal import InternalRecords
package import Model
internal import Wire

/// A member's subscription as decoded by the leader of a classic group. The encoding is Kafka's consumer protocol, so
/// different client implementations can share a group.
struct MemberSubscription: Hashable, Sendable {
    let id: Identifier
    let instanceID: Identifier?
    /// The subscribed topics, in ascending order.
    let topics: [Identifier]
    /// The partitions that the member reports owning as of `generation`.
    let owned: [TopicPartition]
    /// The member's last generation, or -1 if it reports none.
    let generation: Int32
    /// The member's rack, if it reports one (KIP-881).
    var rack: Identifier?

    /// Returns true if assignors order member `a` before member `b`. Static members come first and sort by instance ID,
    /// so that their order is stable across restarts.
    static func precedes(_ a: MemberSubscription, _ b: MemberSubscription) -> Bool {
        switch (a.instanceID, b.instanceID) {
        case (let first?, let second?): first < second
        case (.some, nil): true
        case (nil, .some): false
        case (nil, nil): a.id < b.id
        }
    }
}

/// The encoding of the subscriptions and assignments that members exchange through JoinGroup and SyncGroup.
package enum ConsumerProtocol {
    /// The latest supported version of the subscription and assignment formats. Newer versions are decoded as this one.
    private static let version: Int16 = 3

    // MARK: Subscriptions

    static func subscription(
        topics: [Identifier], owned: [TopicPartition], generation: Int32, rack: Identifier,
        for assignor: Assignor
    ) -> SharedBytes {
        var message = ConsumerProtocolSubscription()
        message.topics = topics
        message.generationID = generation
        message.rackID = rack.isEmpty ? nil : rack
        switch assignor {
        case .range, .roundRobin: break
        case .sticky: message.userData = encodeStickyUserData(owned, generation: generation)
        case .cooperativeSticky:
            // Members that use a subscription version below 2 read the generation from the user data.
            var writer = ByteWriter(capacity: 4)
            writer.int32(generation)
            message.userData = writer.finish()
            message.ownedPartitions = byTopic(owned).map { topic, partitions in
                ConsumerProtocolSubscription.TopicPartition(topic: topic, partitions: partitions)
            }
        }
        return encoded(message)
    }

    static func member(
        id: Identifier, instanceID: Identifier?, metadata: SharedBytes, assignor: Assignor
    ) throws(DecodeError) -> MemberSubscription {
        var reader = ByteReader(metadata)
        let version = min(max(try reader.int16(), 0), Self.version)
        let message = try ConsumerProtocolSubscription(from: &reader, version: version)
        var owned = message.ownedPartitions.flatMap { entry in
            entry.partitions.map { TopicPartition(entry.topic, $0) }
        }
        var generation = message.generationID
        if assignor == .sticky, let data = message.userData {
            (owned, generation) = try decodeStickyUserData(data)
        } else if generation < 0, let data = message.userData, data.count >= 4 {
            generation = data.integer(at: 0)
        }
        return MemberSubscription(
            id: id, instanceID: instanceID, topics: Set(message.topics).sorted(),
            owned: owned.sorted(), generation: generation, rack: message.rackID)
    }

    /// Encodes the user data of the eager sticky assignor: the owned partitions by topic, then the generation.
    private static func encodeStickyUserData(_ owned: [TopicPartition], generation: Int32)
        -> SharedBytes
    {
        var writer = ByteWriter()
        let topics = byTopic(owned)
        writer.int32(Int32(topics.count))
        for (topic, partitions) in topics {
            writer.int16(Int16(clamping: topic.utf8.count))
            writer.utf8(topic.text)
            writer.int32(Int32(partitions.count))
            for partition in partitions { writer.int32(partition) }
        }
        writer.int32(generation)
        return writer.finish()
    }

    private static func decodeStickyUserData(
        _ data: SharedBytes
    ) throws(DecodeError) -> ([TopicPartition], Int32) {
        var reader = ByteReader(data)
        var owned: [TopicPartition] = []
        let topics = Int(max(try reader.int32(), 0))
        try reader.reserve(elements: topics, minimumSize: 6)
        for _ in 0..<topics {
            let topic = try reader.string(Int(max(try reader.int16(), 0)))
            let count = Int(max(try reader.int32(), 0))
            try reader.reserve(elements: count, minimumSize: 4)
            for _ in 0..<count {
                owned.append(TopicPartition(Identifier(topic), try reader.int32()))
            }
        }
        // The first version of the user data has no generation.
        return (owned, reader.remaining >= 4 ? try reader.int32() : -1)
    }

    // MARK: Assignments

    static func assignment(_ partitions: [TopicPartition]) -> SharedBytes {
        var message = ConsumerProtocolAssignment()
        message.assignedPartitions = byTopic(partitions).map { topic, partitions in
            ConsumerProtocolAssignment.TopicPartition(topic: topic, partitions: partitions)
        }
        return encoded(message)
    }

    /// Decodes an assignment into partitions in ascending order. Empty bytes mean an empty assignment.
    package static func partitions(_ bytes: SharedBytes) throws(DecodeError) -> [TopicPartition] {
        guard !bytes.isEmpty else { return [] }
        var reader = ByteReader(bytes)
        let version = min(max(try reader.int16(), 0), Self.version)
        let message = try ConsumerProtocolAssignment(from: &reader, version: version)
        return message.assignedPartitions.flatMap { entry in
            entry.partitions.map { TopicPartition(entry.topic, $0) }
        }.sorted()
    }

    private static func encoded(_ message: some RecordMessage) -> SharedBytes {
        var writer = ByteWriter()
        writer.int16(version)
        do {
            try message.encode(to: &writer, version: version)
        } catch {
            preconditionFailure("the consumer protocol message cannot be encoded: \(error)")
        }
        return writer.finish()
    }

    /// Groups partitions by topic, in ascending order.
    package static func byTopic(
        _ partitions: [TopicPartition]
    ) -> [(topic: Identifier, partitions: [Int32])] {
        var topics: [(topic: Identifier, partitions: [Int32])] = []
        for partition in partitions.sorted() {
            if topics.last?.topic != partition.topic { topics.append((partition.topic, [])) }
            topics[topics.count - 1].partitions.append(partition.partition)
        }
        return topics
    }
}

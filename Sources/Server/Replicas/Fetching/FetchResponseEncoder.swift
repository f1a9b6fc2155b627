internal import Bytes
internal import LogStorage
package import Model
package import Ports
internal import ServerCore
package import Wire
internal import WireMessages

/// An encoder for Fetch responses that leaves the records in their files or shared buffers instead of copying them.
///
/// The generated `FetchResponse` needs the records in memory. This encoder writes the same bytes, which a test verifies
/// for every version, and inserts each record set by reference.
package struct FetchResponseEncoder: ~Copyable {
    /// The partition results of one topic, in response order.
    package struct Topic {
        package let reference: TopicReference
        package var partitions: [(index: Int32, result: FetchPartitionResult)]

        package init(
            reference: TopicReference, partitions: [(index: Int32, result: FetchPartitionResult)]
        ) {
            self.reference = reference
            self.partitions = partitions
        }
    }

    package struct Node {
        package let id: BrokerID
        package let host: String
        package let port: Int32
        package let rack: Identifier?

        package init(id: BrokerID, host: String, port: Int32, rack: Identifier?) {
            self.id = id
            self.host = host
            self.port = port
            self.rack = rack
        }
    }

    private let version: Int16
    private var isFlexible: Bool { version >= 12 }
    /// True if the response names the current leader and its endpoint after a leader change (KIP-951).
    ///
    /// Fetch v12 adds the field for the current leader, and v16 adds the leader's endpoint. Like Kafka, this broker
    /// sends neither field before v16. Sending only the leader could stall kafka-python: that client uses v12, and
    /// stops fetching if it has no endpoint for the named leader.
    private var includesCurrentLeader: Bool { version >= 16 }
    private var frame: FrameWriter

    private init(version: Int16, capacity: Int, correlationID: Int32) {
        self.version = version
        frame = FrameWriter(
            correlationID: correlationID, isFlexible: version >= 12, capacity: capacity)
    }

    /// Returns the complete frame, including the length prefix. `version` must be between 4 and 18.
    package static func render(
        version: Int16, correlationID: Int32, error: ErrorCode, sessionID: Int32, topics: [Topic],
        nodes: [Node], throttleTime: Duration = .zero
    ) throws(EncodeError) -> [OutgoingChunk] {
        let partitions = topics.reduce(0) { $0 + $1.partitions.count }
        var renderer = FetchResponseEncoder(
            version: version, capacity: 64 + partitions * 80, correlationID: correlationID)
        renderer.writeHeader(error, sessionID, throttleTime)
        renderer.writeArrayLength(topics.count)
        for topic in topics { try renderer.topic(topic) }
        renderer.nodes(nodes)
        return try renderer.frame.finish()
    }

    private mutating func writeHeader(
        _ error: ErrorCode, _ sessionID: Int32, _ throttleTime: Duration
    ) {
        frame.writer.int32(Int32(clamping: throttleTime.inMilliseconds))
        if version >= 7 {
            frame.writer.int16(error.rawValue)
            frame.writer.int32(sessionID)
        }
    }

    private mutating func writeArrayLength(_ count: Int) {
        if isFlexible {
            frame.writer.unsignedVarint(UInt32(count + 1))
        } else {
            frame.writer.int32(Int32(count))
        }
    }

    private mutating func topic(_ topic: Topic) throws(EncodeError) {
        switch topic.reference {
        case .id(let id):
            frame.writer.uint64(id.uuid.high)
            frame.writer.uint64(id.uuid.low)
        case .name(let name):
            try frame.writer.identifier(name, "FetchResponse.Topic", flexible: isFlexible)
        }
        writeArrayLength(topic.partitions.count)
        for (index, result) in topic.partitions { try partition(index, result) }
        if isFlexible { frame.writer.unsignedVarint(0) }
    }

    private mutating func partition(_ index: Int32, _ result: FetchPartitionResult)
        throws(EncodeError)
    {
        frame.writer.int32(index)
        frame.writer.int16(result.error.downgradingStorageError(before: 6, in: version).rawValue)
        frame.writer.int64(result.highWatermark.rawValue)
        frame.writer.int64(result.lastStableOffset.rawValue)
        if version >= 5 { frame.writer.int64(result.logStartOffset.rawValue) }
        // Kafka sends an empty list instead of null with the errors that it finds before it reads a partition.
        let isUnread =
            result.error == .unknownTopicOrPartition || result.error == .unknownTopicId
            || result.error == .topicAuthorizationFailed
        writeAbortedTransactions(isUnread ? [] : result.abortedTransactions)
        if version >= 11 { frame.writer.int32((result.preferredReplica ?? .none).rawValue) }
        records(result.records)
        if isFlexible { try writePartitionTaggedFields(result) }
    }

    private mutating func writeAbortedTransactions(
        _ list: [FetchPartitionResult.AbortedTransaction]?
    ) {
        guard let list else {
            if isFlexible { frame.writer.unsignedVarint(0) } else { frame.writer.int32(-1) }
            return
        }
        writeArrayLength(list.count)
        for entry in list {
            frame.writer.int64(entry.producerID.rawValue)
            frame.writer.int64(entry.firstOffset.rawValue)
            if isFlexible { frame.writer.unsignedVarint(0) }
        }
    }

    private mutating func records(_ runs: [OutgoingChunk]) {
        // Encode "no records" as an empty record set, because some clients fail on null.
        writeArrayLength(runs.reduce(0) { $0 + $1.count })
        frame.add(runs)
    }

    private mutating func writePartitionTaggedFields(_ result: FetchPartitionResult)
        throws(EncodeError)
    {
        let currentLeader = includesCurrentLeader ? result.currentLeader : nil
        guard
            result.divergingEpoch != nil || currentLeader != nil || !result.epochStarts.isEmpty
                || result.tombstoneRemovalEnd != nil
        else { return frame.writer.unsignedVarint(0) }
        var data = FetchResponse.PartitionData()
        if let diverging = result.divergingEpoch {
            data.divergingEpoch = .init(
                epoch: diverging.epoch.rawValue, endOffset: diverging.offset.rawValue)
        }
        if let leader = currentLeader {
            data.currentLeader = .init(
                leaderID: leader.id.rawValue, leaderEpoch: leader.epoch.rawValue)
        }
        data.epochStarts = EpochStartsField.field(listing: result.epochStarts)
        data.tombstoneRemovalEnd = result.tombstoneRemovalEnd?.rawValue
        try data.encodeTaggedSection(to: &frame.writer, version: version)
    }

    private mutating func nodes(_ nodes: [Node]) {
        guard isFlexible else { return }
        guard includesCurrentLeader, !nodes.isEmpty else {
            frame.writer.unsignedVarint(0)
            return
        }
        var list = ByteWriter()
        list.unsignedVarint(UInt32(nodes.count + 1))
        for node in nodes {
            list.int32(node.id.rawValue)
            list.compactString(node.host)
            list.int32(node.port)
            list.compactString(node.rack?.text)
            list.unsignedVarint(0)
        }
        frame.writer.unsignedVarint(1)
        frame.writer.unsignedVarint(0)
        frame.writer.unsignedVarint(UInt32(list.count))
        frame.writer.bytes(list.finish())
    }
}

internal import Bytes
public import ClientCore
public import Model
public import Records
internal import Wire
internal import WireMessages

/// The result of fetching from one replica.
public struct ReplicaFetchResult: Sendable {
    /// The complete record batches that the replica returned, with verified checksums.
    public let batches: [RecordBatchView]
    /// The high watermark as this replica knows it.
    public let highWatermark: Offset
}

/// Direct reads from individual replicas, including followers, for debugging tools.
extension Admin {
    /// The debugging replica ID, which lets a client query followers as well as the leader.
    private static var debuggingReplicaID: Int32 { -2 }

    /// Returns the range from the first offset on the replica's disk to the replica's high watermark.
    public func offsetRange(
        of partition: TopicPartition, at broker: BrokerID, within limit: Duration
    ) async throws(ClientError) -> Range<Offset> {
        let start = try await position(.earliestLocal, of: partition, at: broker, within: limit)
        // ListOffsets returns the log end offset to a debugging tool, so only a fetch shows the high watermark.
        let end = try await position(.latest, of: partition, at: broker, within: limit)
        let fetched = try await read(partition, at: broker, from: end, atMost: 1, within: limit)
        return start..<max(start, fetched.highWatermark)
    }

    private func position(
        _ spec: OffsetSpec, of partition: TopicPartition, at broker: BrokerID,
        within limit: Duration
    ) async throws(ClientError) -> Offset {
        var entry = ListOffsetsRequest.ListOffsetsPartition()
        entry.partitionIndex = partition.partition
        entry.timestamp = spec.wireValue
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        topic.name = partition.topic
        topic.partitions = [entry]
        var request = ListOffsetsRequest()
        request.replicaID = Self.debuggingReplicaID
        request.topics = [topic]
        let response = try await send(request, to: .node(broker), within: limit).message
        guard let found = response.topics.first?.partitions.first else {
            throw .rejected(.unknownServerError, message: "The response contains no partition.")
        }
        try found.errorCode.check()
        return Offset(found.offset)
    }

    /// Fetches committed batches from one replica, starting at `offset`.
    ///
    /// - Throws: `corruptBatch` if a batch is malformed or fails its checksum.
    public func read(
        _ partition: TopicPartition, at broker: BrokerID, from offset: Offset, atMost bytes: Int,
        within limit: Duration
    ) async throws(ClientError) -> ReplicaFetchResult {
        var entry = FetchRequest.FetchPartition()
        entry.partition = partition.partition
        entry.currentLeaderEpoch = -1
        entry.fetchOffset = offset.rawValue
        entry.partitionMaxBytes = Int32(clamping: bytes)
        var topic = FetchRequest.FetchTopic()
        topic.topic = partition.topic
        topic.partitions = [entry]
        var request = FetchRequest()
        request.replicaID = Self.debuggingReplicaID
        request.maxBytes = Int32(clamping: bytes)
        request.topics = [topic]
        request.sessionEpoch = -1
        // Version 12 is the last one that identifies topics by name.
        let response = try await send(
            request, to: .node(broker), versions: 4...12, within: limit
        ).message
        try response.errorCode.check()
        guard let found = response.responses.first?.partitions.first else {
            throw .rejected(.unknownServerError, message: "The response contains no partition.")
        }
        try found.errorCode.check()
        var batches: [RecordBatchView] = []
        var sequence = RecordBatchSequence(found.records ?? .empty)
        do {
            while let batch = try sequence.next() {
                try batch.checkCRC()
                batches.append(batch)
            }
        } catch {
            let place = batches.last?.nextOffset ?? offset
            throw .corruptBatch(partition, offset: place, reason: "\(error)")
        }
        return ReplicaFetchResult(batches: batches, highWatermark: Offset(found.highWatermark))
    }
}

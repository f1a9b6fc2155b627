internal import Diagnostics
internal import Bytes
internal import ClientRuntime
internal import Health
internal import Model
internal import Records
internal import Wire
internal import WireMessages

/// A reader that fetches batches of one topic from the partition leaders, without a fetch session and without waiting
/// for new records.
struct PartitionFetcher: Sendable {
    let admin: Admin
    let topic: Topology.Topic
    var isolation = IsolationLevel.readUncommitted

    /// Fetches each partition from the given offset. Each leader returns at least one batch, whatever its size.
    ///
    /// - Parameter bytes: The limit on the total size of all responses.
    /// - Returns: The result for each partition. If a request fails, all partitions of that leader have the error.
    func fetch(
        _ positions: [(partition: Int32, offset: Int64)], atMost bytes: Int
    ) async -> [Int32: Result<FetchResponse.PartitionData, ClientError>] {
        let byLeader = Dictionary(grouping: positions) {
            topic.partitions[Int($0.partition)].leader
        }
        let leaderBytes = Int32(clamping: bytes / max(1, byLeader.count))
        let partitionBytes = Int32(clamping: bytes / max(1, min(positions.count, 16)))
        let responses = await concurrently(Array(byLeader)) { pair throws(ClientError) in
            guard pair.key >= 0 else { throw .rejected(.leaderNotAvailable, message: nil) }
            let requested = FetchRequest.FetchTopic(
                topic: topic.name,
                partitions: pair.value.map { partition, offset in
                    FetchRequest.FetchPartition(
                        partition: partition, fetchOffset: offset,
                        partitionMaxBytes: max(1, partitionBytes))
                })
            let request = FetchRequest(
                replicaID: -1, maxBytes: max(1, leaderBytes), isolationLevel: isolation.rawValue,
                sessionEpoch: -1, topics: [requested])
            // Version 12 is the last Fetch version that identifies topics by name.
            let response = try await admin.send(
                request, to: .node(BrokerID(pair.key)), versions: 4...12, within: brokerTimeout
            ).message
            try response.errorCode.check()
            return response.responses.flatMap(\.partitions)
        }
        var results: [Int32: Result<FetchResponse.PartitionData, ClientError>] = [:]
        for (pair, result) in responses {
            switch result {
            case .failure(let error):
                for position in pair.value { results[position.partition] = .failure(error) }
            case .success(let partitions):
                for data in partitions {
                    results[data.partitionIndex] =
                        data.errorCode == .none
                        ? .success(data) : .failure(.rejected(data.errorCode, message: nil))
                }
            }
        }
        return results
    }

    /// Returns the timestamp of the first record at or after `offset`, or nil if only transaction markers follow it.
    func timestamp(at offset: Int64, of partition: Int32, limits: RecordLimits)
        async throws(ClientError) -> Timestamp?
    {
        var position = offset
        // Fetch up to four times, because a response may contain only transaction markers.
        for _ in 0..<4 {
            let fetched = await fetch([(partition, position)], atMost: 1 << 10)[partition]
            var batches = RecordBatchSequence(try fetched?.get().records ?? .empty)
            let start = position
            do {
                while let batch = try batches.next() {
                    position = batch.nextOffset.rawValue
                    guard !batch.isControl else { continue }
                    var records = try batch.records(limit: limits.batchBytes)
                    while let record = try records.next() {
                        if record.offset.rawValue >= offset { return record.timestamp }
                    }
                }
            } catch {
                throw .corruptBatch(
                    TopicPartition(topic.name, partition), offset: Offset(position),
                    reason: "\(error)")
            }
            if position == start { break }
        }
        return nil
    }
}

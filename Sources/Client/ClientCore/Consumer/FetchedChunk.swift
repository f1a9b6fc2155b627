internal import Bytes
public import Model
public import Records

/// One partition's data from one fetch response: whole, validated batches without control batches.
public struct FetchedChunk: Sendable {
    public let partition: TopicPartition
    /// The ID of the topic from which the batches were fetched, or `.zero` if the cluster reports no topic IDs.
    public let topicID: TopicID
    /// The first offset to return to the application. The first batch may start earlier; its records below this offset
    /// are skipped.
    public let firstOffset: Offset
    public let batches: [RecordBatchView]
    /// The consumer's position after this chunk.
    public let nextOffset: Offset
    /// The leader epoch of the last batch, or `.none` if there was no batch.
    public let lastEpoch: LeaderEpoch
    public let highWatermark: Offset
    /// The total size of the batches in bytes.
    public let size: Int

    /// Decodes the records and calls `body` for each in offset order. Throws `corruptBatch` at a corrupt batch.
    public func forEachRecord(_ body: (ConsumerRecord) -> Void) throws(ClientError) {
        for batch in batches { try forEachRecord(of: batch, body) }
    }

    /// Decodes the records of a single batch, which lets a caller continue after a corrupt batch.
    public func forEachRecord(
        of batch: RecordBatchView, _ body: (ConsumerRecord) -> Void
    ) throws(ClientError) {
        do {
            var cursor = try batch.records()
            while let record = try cursor.next() {
                guard record.offset >= firstOffset else { continue }
                body(
                    ConsumerRecord(
                        partition: partition, offset: record.offset,
                        timestamp: record.timestamp, timestampType: batch.timestampType,
                        leaderEpoch: batch.partitionLeaderEpoch, key: record.key,
                        value: record.value, headers: record.headers))
            }
        } catch {
            throw .corruptBatch(partition, offset: batch.baseOffset, reason: "\(error)")
        }
    }

    /// Returns the number of records and the total size of their keys and values in bytes.
    public func recordCountAndSize() throws(ClientError) -> (records: Int64, bytes: Int64) {
        var found = (records: Int64(0), bytes: Int64(0))
        try forEachRecord { record in
            found.records += 1
            found.bytes += Int64((record.key?.count ?? 0) + (record.value?.count ?? 0))
        }
        return found
    }
}

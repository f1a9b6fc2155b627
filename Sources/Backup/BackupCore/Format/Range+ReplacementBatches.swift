package import Bytes
internal import Compression
package import Model
internal import Records

extension Range<Offset> {
    /// The number of offsets that one empty batch covers at most. A batch must cover fewer than 2^31 offsets.
    private static let batchOffsetsMax: Int64 = 1 << 30
    /// The maximum number of offsets in a range that `replacementBatches` accepts. That method fills a range of lost
    /// offsets with empty record batches, so this limit bounds the number of batches that it creates.
    private static let offsetsMax: Int64 = 1 << 44

    /// Returns the text that names these offsets in a message, such as "Offsets 3 to 5 of orders-0".
    package func label(in partition: TopicPartition) -> String {
        "Offsets \(lowerBound.rawValue) to \(upperBound.rawValue - 1) of \(partition)"
    }

    /// Returns placeholder batches that fill this range of lost offsets, so that the log has no gap and never reuses
    /// the offsets. The result contains, in this order:
    ///
    /// - An abort marker for each open transaction, because the original marker may be among the lost records.
    /// - Empty batches for the remaining offsets.
    ///
    /// The batches have no timestamps, so they affect neither retention nor a search by time.
    package func replacementBatches(
        in partition: TopicPartition, aborting open: [(producerID: ProducerID, epoch: Int16)],
        leaderEpoch: LeaderEpoch
    ) throws(BackupError) -> [SharedBytes] {
        guard (Int64(open.count)...Self.offsetsMax).contains(upperBound - lowerBound) else {
            throw BackupError(
                "\(label(in: partition)) cannot be skipped, because they are fewer than the markers of "
                    + "the open transactions.")
        }
        var batches: [SharedBytes] = []
        var next = lowerBound
        do {
            while next < upperBound {
                let bytes: SharedBytes
                if batches.count < open.count {
                    bytes = RecordBatchBuilder.endTransaction(
                        EndTransactionMarker(isCommit: false, coordinatorEpoch: 0),
                        producerID: open[batches.count].producerID,
                        producerEpoch: open[batches.count].epoch, timestamp: .none)
                } else {
                    let size = Swift.min(upperBound - next, Self.batchOffsetsMax)
                    bytes = try RecordBatchBuilder().finish(lastOffset: Offset(size - 1))
                }
                var batch = try RecordBatchView(bytes)
                batch.stamp(baseOffset: next)
                batch.stamp(partitionLeaderEpoch: leaderEpoch)
                batches.append(batch.bytes)
                next = batch.nextOffset
            }
        } catch {
            throw BackupError("The lost offsets of \(partition) cannot be replaced: \(error).")
        }
        return batches
    }
}

public import Bytes
public import Model

/// Methods that build a record batch with a given base offset and leader epoch. Use these methods if the log will
/// append the batch unchanged, instead of assigning these two fields itself.
extension RecordBatchBuilder {
    /// Builds the marker that ends a producer's transaction at `offset`.
    public static func endTransaction(
        _ marker: EndTransactionMarker, producerID: ProducerID, producerEpoch: Int16,
        timestamp: Timestamp, offset: Offset, leaderEpoch: LeaderEpoch
    ) -> SharedBytes {
        var options = Options()
        (options.baseOffset, options.partitionLeaderEpoch) = (offset, leaderEpoch)
        (options.isTransactional, options.producerID) = (true, producerID)
        options.producerEpoch = producerEpoch
        return control(marker.type, value: marker.value, timestamp: timestamp, options: options)
    }

    /// Builds an empty batch that occupies `offset`. The batch has no producer ID.
    public static func emptyBatch(at offset: Offset, leaderEpoch: LeaderEpoch, timestamp: Timestamp)
        -> SharedBytes
    {
        var options = Options()
        (options.baseOffset, options.partitionLeaderEpoch) = (offset, leaderEpoch)
        options.maxTimestamp = timestamp
        do { return try RecordBatchBuilder(options).finish(lastOffset: offset) } catch {
            preconditionFailure("an uncompressed batch cannot fail")
        }
    }
}

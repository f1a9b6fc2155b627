public import Model

/// A transaction whose marker was appended.
public struct CompletedTransaction: Hashable, Sendable {
    public let producerID: ProducerID
    /// The offset of the transaction's first record in this partition.
    public let firstOffset: Offset
    /// The offset of the transaction's commit or abort marker.
    public let lastOffset: Offset
    /// Whether the transaction was aborted, so that `read_committed` consumers must skip its records.
    public let isAborted: Bool
    /// The last stable offset that the log has once the marker is replicated.
    public let lastStableOffset: Offset

    /// The `.txnindex` entry for this transaction, or nil if it was committed.
    public var abortedTransaction: AbortedTransaction? {
        guard isAborted else { return nil }
        return AbortedTransaction(
            producerID: producerID, firstOffset: firstOffset, lastOffset: lastOffset,
            lastStableOffset: lastStableOffset)
    }
}

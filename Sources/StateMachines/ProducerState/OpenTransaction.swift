public import Model

/// A transaction that has begun on a partition and not ended.
public struct OpenTransaction: Hashable, Sendable {
    public let producerID: ProducerID
    /// The offset of the transaction's first record in this partition.
    public let firstOffset: Offset

    public init(producerID: ProducerID, firstOffset: Offset) {
        self.producerID = producerID
        self.firstOffset = firstOffset
    }
}

public import Bytes
internal import Model
public import ProducerState

extension RemoteSegmentMetadata {
    /// Returns the CRC-32C of the contents of a transaction index, or nil if the index is empty.
    public static func checksum(ofTransactionIndex index: SharedBytes) -> UInt32? {
        index.isEmpty ? nil : CRC32C.checksum(index.array)
    }

    /// Decodes the transaction index of this segment.
    ///
    /// - Throws: An error if the index does not have the recorded checksum, or if an entry is invalid. A segment that
    ///   Apache Kafka has uploaded has no checksum.
    public func abortedTransactions(in index: SharedBytes) throws(DecodeError)
        -> [AbortedTransaction]
    {
        if let expected = transactionIndexChecksum,
            Self.checksum(ofTransactionIndex: index) != expected
        {
            throw .invalidValue("checksum")
        }
        var reader = ByteReader(index)
        var transactions: [AbortedTransaction] = []
        while reader.remaining > 0 {
            let entry = try AbortedTransaction(from: &reader)
            guard offsets.contains(entry.lastOffset) else { throw .invalidValue("LastOffset") }
            // The last stable offset follows the marker, or belongs to another transaction. This check rejects an
            // entry that consists of zeros.
            guard entry.lastStableOffset != entry.firstOffset else {
                throw .invalidValue("LastStableOffset")
            }
            transactions.append(entry)
        }
        return transactions
    }
}

import Bytes
import Model
import ProducerState
import RemoteLogMetadata
import Testing

@Suite("Transaction indexes of remote segments")
struct TransactionIndexTests {
    private let transaction = AbortedTransaction(
        producerID: ProducerID(7), firstOffset: Offset(2), lastOffset: Offset(5),
        lastStableOffset: Offset(6))

    private var index: SharedBytes {
        var writer = ByteWriter()
        transaction.encode(to: &writer)
        return writer.finish()
    }

    /// Returns a segment with `index`, as a broker reads it from the metadata topic.
    private func replayedSegment(hasChecksum: Bool) throws -> RemoteSegmentMetadata {
        let checksum = RemoteSegmentMetadata.checksum(ofTransactionIndex: index)
        let segment = try #require(
            RemoteSegmentMetadata(
                id: UUID(high: 1, low: 1), offsets: range(0..<10), maxTimestamp: Timestamp(0),
                size: 100,
                leaderEpochs: [EpochStart(LeaderEpoch(0), at: .zero)], hasTransactionIndex: true,
                transactionIndexChecksum: hasChecksum ? checksum : nil))
        let changes: [RemoteLogEvent.Change] = [
            .added(segment), .updated(id: segment.id, state: .copyFinished, customMetadata: [1]),
        ]
        var cache = RemoteLogMetadataCache()
        for change in changes {
            let event = RemoteLogEvent(change, topic: "orders", partition: Bucket.key)
            let value = try event.encoded(by: BrokerID(1), at: Timestamp(0))
            cache.apply(try #require(try RemoteLogEvent(decoding: value)))
        }
        return try #require(cache[Bucket.key]?.segments.first)
    }

    @Test func `the recorded checksum detects every flipped bit and an empty index`() throws {
        let segment = try replayedSegment(hasChecksum: true)
        #expect(try segment.abortedTransactions(in: index) == [transaction])
        #expect(throws: DecodeError.self) { try segment.abortedTransactions(in: .empty) }
        for bit in 0..<index.count * 8 {
            var damaged = index.array
            damaged[bit / 8] ^= 1 << (bit % 8)
            #expect(throws: DecodeError.self) {
                try segment.abortedTransactions(in: SharedBytes(damaged))
            }
        }
    }

    @Test func `an entry that consists of zeros is rejected even without a checksum`() throws {
        let segment = try replayedSegment(hasChecksum: false)
        #expect(try segment.abortedTransactions(in: index) == [transaction])
        let zeros = SharedBytes([UInt8](repeating: 0, count: AbortedTransaction.size))
        #expect(throws: DecodeError.self) { try segment.abortedTransactions(in: zeros) }
    }
}

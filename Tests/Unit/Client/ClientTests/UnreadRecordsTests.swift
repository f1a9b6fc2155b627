import Bytes
import Model
import Records
import TestSupport
import Testing

@testable import ClientCore
@testable import ClientRuntime

@Suite("Unread record buffer")
struct UnreadRecordsTests {
    static let t0 = TopicPartition("t", 0)
    static let t1 = TopicPartition("t", 1)

    private let unread = UnreadRecords()

    /// Returns a chunk with one batch, whose values are the record offsets as text.
    private func chunk(
        _ partition: TopicPartition, _ offsets: ClosedRange<Int64>, from first: Int64? = nil
    )
        throws -> FetchedChunk
    {
        let bytes = ClientTestHarness.batch(at: offsets.lowerBound, offsets.map { "\($0)" })
        return FetchedChunk(
            partition: partition, topicID: .zero, firstOffset: Offset(first ?? offsets.lowerBound),
            batches: [try RecordBatchView(bytes)], nextOffset: Offset(offsets.upperBound + 1),
            lastEpoch: 0, highWatermark: 100, size: bytes.count)
    }

    /// Takes the next record, and returns its partition and its value.
    private func next() throws -> String? {
        guard let batch = try unread.nextBatch(), let value = batch.take()?.value else {
            return nil
        }
        return "\(batch.partition):\(String(decoding: batch.bytes(in: value), as: UTF8.self))"
    }

    @Test func `the consumer's record buffer reports the first unread offset of each partition`()
        throws
    {
        unread.fill(with: [
            try chunk(Self.t0, 5...6), try chunk(Self.t1, 0...1), try chunk(Self.t0, 7...7),
        ])
        #expect(unread.firstOffsets == [Self.t0: 5, Self.t1: 0])
        #expect(try next() == "t-0:5")
        #expect(unread.firstOffsets == [Self.t0: 6, Self.t1: 0])
        #expect(try next() == "t-0:6")
        #expect(unread.firstOffsets == [Self.t0: 7, Self.t1: 0])
        #expect(try next() == "t-1:0")
        #expect(unread.takeFirstOffsets() == [Self.t0: 7, Self.t1: 1])
        #expect(try next() == nil)
        #expect(unread.firstOffsets.isEmpty)
    }

    @Test func `discarding one partition's unread records keeps those of other partitions`() throws
    {
        unread.fill(with: [
            try chunk(Self.t0, 5...6), try chunk(Self.t1, 0...1), try chunk(Self.t0, 7...7),
        ])
        _ = try next()
        unread.discard(Self.t0)
        #expect(unread.firstOffsets == [Self.t1: 0])
        #expect(try next() == "t-1:0")
    }

    @Test func `the record buffer skips the records of a batch that precede the fetch position`()
        throws
    {
        unread.fill(with: [try chunk(Self.t0, 5...8, from: 7)])
        #expect(unread.firstOffsets == [Self.t0: 7])
        #expect(try next() == "t-0:7")
    }

    @Test(arguments: ["seek", "expiry", "poll", "fill"])
    func `a reader that holds a batch gets no further record once the batch is invalid`(
        cause: String
    ) throws {
        let generation = unread.fill(with: [try chunk(Self.t0, 0...9)])
        let batch = try #require(try unread.nextBatch())
        #expect(batch.take()?.offset == 0)
        switch cause {
        case "seek": unread.discard(Self.t0)
        case "expiry": unread.expire(generation)
        case "poll": _ = unread.takeFirstOffsets()
        default: unread.fill(with: [])
        }
        #expect(batch.take()?.offset == nil)
        #expect(try next() == nil)
    }

    @Test
    func
        `only the record that is in process can become unread again, even after the buffer has expired`()
        throws
    {
        let generation = unread.fill(with: [try chunk(Self.t0, 0...2)])
        _ = try next()
        unread.finishLast(isProcessed: true)
        unread.finishLast(isProcessed: false)
        #expect(try next() == "t-0:1")
        unread.expire(generation)
        unread.finishLast(isProcessed: false)
        unread.finishLast(isProcessed: false)
        #expect(unread.takeFirstOffsets() == [Self.t0: 1])
    }

    @Test func `a corrupt record is reported after the valid records and stays unread`() throws {
        let corrupt = try chunk(Self.t0, 0...2)
        let bytes = corrupt.batches[0].bytes
        // The last byte is the header count of the last record. The value 1 is the varint of -1.
        bytes.overwrite(UInt8(1), at: bytes.count - 1)
        unread.fill(with: [corrupt, try chunk(Self.t1, 0...0)])
        #expect(try [next(), next()] == ["t-0:0", "t-0:1"])
        #expect(throws: ClientError.self) { try next() }
        #expect(try next() == nil)
        #expect(unread.takeFirstOffsets() == [Self.t0: 2, Self.t1: 0])
    }

    @Test
    func `a record is either taken or reported as unread when another thread empties the buffer`()
        async throws
    {
        let chunk = try chunk(Self.t0, 0...1_999)
        for _ in 0..<20 {
            unread.fill(with: [chunk])
            let batch = try #require(try unread.nextBatch())
            async let firstOffsets = unread.takeFirstOffsets()
            var taken: Int64 = 0
            while batch.take() != nil { taken += 1 }
            #expect((await firstOffsets[Self.t0] ?? 2_000) == Offset(taken))
        }
    }
}

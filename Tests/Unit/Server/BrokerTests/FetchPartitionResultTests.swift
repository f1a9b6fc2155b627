import Bytes
import Model
import Ports
import Records
import TestSupport
import Testing

@testable import Replicas

@Suite("Per-partition fetch results")
struct FetchPartitionResultTests {
    private func batch(_ count: Int) throws -> SharedBytes {
        var builder = RecordBatchBuilder(RecordBatchBuilder.Options())
        for _ in 0..<count {
            builder.append(
                timestamp: Timestamp(1), key: nil, value: SharedBytes(utf8: "twenty bytes of text"),
                headers: [])
        }
        return try builder.finish()
    }

    private func cut(_ pieces: [OutgoingChunk], to limit: Int) -> Int {
        var result = FetchPartitionResult()
        result.records = pieces
        result.limitRecords(to: limit)
        #expect(result.isTrimmed)
        return result.recordBytes
    }

    /// A consumer that receives records but no complete batch concludes that the batch is too large ever to be fetched.
    @Test
    func `fetched records are cut to the size limit, or dropped if the first batch does not fit`()
        throws
    {
        let (first, second) = (try batch(1), try batch(9))
        let both = SharedBytes(first.array + second.array)
        #expect(cut([.bytes(both)], to: first.count) == first.count)
        #expect(cut([.bytes(both)], to: first.count + 7) == first.count + 7)
        #expect(cut([.bytes(both)], to: first.count - 1) == 0)
        #expect(cut([.bytes(both)], to: 0) == 0)
        #expect(cut([.bytes(first), .bytes(second)], to: first.count + 1) == first.count + 1)

        let file = try MemoryFileSystem().open("/log", .create)
        try file.write([both], at: 100)
        let piece = OutgoingChunk.file(file, offset: 100, count: both.count, check: nil)
        #expect(cut([piece], to: first.count + 7) == first.count + 7)
        #expect(cut([piece], to: first.count - 1) == 0)
    }
}

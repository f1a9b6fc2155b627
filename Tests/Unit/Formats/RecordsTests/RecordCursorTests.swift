import Bytes
import Compression
import Model
import TestSupport
import Testing

@testable import Records

/// Reads all records of a batch, or throws the first error.
func records(_ batch: RecordBatchView, limit: Int = 1 << 20) throws(RecordBatchError) -> [Record] {
    var cursor = try batch.records(limit: limit)
    var found: [Record] = []
    while let record = try cursor.next() { found.append(record) }
    return found
}

/// Returns a copy of `batch` with `change` applied and the CRC recomputed.
func forged(_ batch: SharedBytes, _ change: (inout [UInt8]) -> Void) -> SharedBytes {
    var array = batch.array
    change(&array)
    let bytes = SharedBytes(array)
    bytes.overwrite(bytes.crc32c(21..<bytes.count), at: 17)
    return bytes
}

@Suite("RecordCursor")
struct RecordCursorTests {
    @Test(arguments: GoldenBatches.all + GoldenBatches.librdkafka)
    func `records from real clients are decoded for every codec`(bytes: SharedBytes) throws {
        let found = try records(RecordBatchView(bytes))
        let first = SharedBytes(utf8: String(repeating: "first value ", count: 8))
        let second = SharedBytes(utf8: String(repeating: "second ", count: 12))
        #expect(found.map(\.offset) == [0, 1, 2])
        #expect(
            found.map(\.timestamp) == [1_700_000_000_000, 1_700_000_000_005, 1_700_000_000_003])
        #expect(found.map(\.key) == [SharedBytes(utf8: "k1"), nil, SharedBytes(utf8: "k3")])
        #expect(found.map(\.value) == [first, second, nil])
        #expect(
            found[0].headers == [
                RecordHeader("h", value: SharedBytes(utf8: "v")), RecordHeader("none", value: nil),
            ])
        #expect(found[1].headers == [])
    }

    @Test func `decoded records get their offsets and log append time from the batch header`()
        throws
    {
        var batch = try RecordBatchView(GoldenBatches.zstd.detached())
        batch.stamp(baseOffset: 500)
        batch.stamp(timestampType: .logAppendTime, maxTimestamp: 77)
        let found = try records(batch)
        #expect(found.map(\.offset) == [500, 501, 502])
        #expect(found.map(\.timestamp) == [77, 77, 77])
    }

    @Test func `reading records throws if they exceed the decompression limit`() throws {
        for bytes in GoldenBatches.all {
            let batch = try RecordBatchView(bytes)
            let size = try batch.decompressed().count
            #expect(try records(batch, limit: size).count == 3)
            #expect(
                throws: RecordBatchError.compression(
                    .limitExceeded(batch.compression, limit: size - 1))
            ) { try records(batch, limit: size - 1) }
        }
    }

    @Test func `reading records throws if they do not match the declared count or lengths`() throws
    {
        let fewer = forged(GoldenBatches.plain) { $0[60] = 2 }
        #expect(throws: RecordBatchError.self) { try records(RecordBatchView(fewer)) }
        let more = forged(GoldenBatches.plain) { $0[60] = 4 }
        #expect(throws: RecordBatchError.malformedRecord(index: 3, .truncated)) {
            try records(RecordBatchView(more))
        }
        let short = forged(GoldenBatches.plain) { $0[26] = 1 }
        #expect(throws: RecordBatchError.malformedRecord(index: 2, .offsetOutOfOrder)) {
            try records(RecordBatchView(short))
        }
        let length = forged(GoldenBatches.plain) { $0[61] -= 2 }
        #expect(throws: RecordBatchError.malformedRecord(index: 0, .lengthMismatch)) {
            try records(RecordBatchView(length))
        }
    }

    @Test func `a record cursor returns nil after an error`() throws {
        let bad = forged(GoldenBatches.plain) { $0[61] = 1 }
        var cursor = try RecordBatchView(bad).records()
        #expect(throws: RecordBatchError.malformedRecord(index: 0, .invalidLength)) {
            try cursor.next()
        }
        #expect(try cursor.next() == nil)
    }

    @Test(arguments: [Int64.min, .max]) func `extreme record timestamps round-trip`(
        time: Int64
    ) throws {
        var builder = RecordBatchBuilder()
        for time in [1_700_000_000_000, time] {
            builder.append(timestamp: Timestamp(time), key: nil, value: nil)
        }
        let found = try records(RecordBatchView(try builder.finish()))
        #expect(found.last?.timestamp == Timestamp(time))
    }

    @Test func `reading records from a corrupt batch never traps`() {
        var random = PRNG(seed: 2)
        for round in 0..<10_000 {
            let golden = GoldenBatches.all[random.nextInt(5)]
            let bytes = forged(golden) { array in
                let from = round % 2 == 0 ? 61 : 0
                for _ in 0..<(1 + random.nextInt(5)) {
                    array[from + random.nextInt(array.count - from)] = UInt8(random.nextInt(256))
                }
            }
            guard let batch = try? RecordBatchView(bytes) else { continue }
            do throws(RecordBatchError) {
                let found = try records(batch)
                #expect(found.count == Int(batch.recordCount))
                #expect(found.allSatisfy { $0.offset <= batch.lastOffset })
                if batch.isControl { _ = try batch.controlRecords() }
                _ = try batch.endTransactionMarker()
            } catch .compression(.libraryFailed(let codec, let code)) {
                Issue.record("\(codec) failed with \(code)")
            } catch {}
        }
    }
}

import Bytes
import Model
import Records
import TestSupport
import Testing

@testable import TieredStorage

@Suite("Downloaded ranges of remote segments")
struct DownloadedRecordsTests {
    private let segment: SharedBytes
    /// The start position of each of the six batches.
    private let starts: [Int]

    init() throws {
        var batches: [SharedBytes] = []
        for offset in Int64(100)..<106 {
            var options = RecordBatchBuilder.Options()
            options.baseOffset = Offset(offset)
            var builder = RecordBatchBuilder(options)
            let value = SharedBytes([UInt8](repeating: 2, count: 50))
            builder.append(timestamp: Timestamp(5), key: nil, value: value)
            batches.append(try builder.finish())
        }
        let size = batches[0].count
        segment = SharedBytes(joining: batches)
        starts = (0..<6).map { $0 * size }
    }

    private func download(_ chunks: [SharedBytes], at start: Int = 0) -> DownloadedRecords {
        DownloadedRecords(
            chunks, at: start, offsets: Offset(100)..<Offset(106), pieceBytes: 64,
            pool: BufferPool(buffersMax: 8, freeBuffersMax: 8))
    }

    private func verified(in records: DownloadedRecords) -> [Int] {
        (0..<segment.count).filter { records.hasVerifiedBatch(at: $0) }
    }

    @Test func `a range that begins and ends inside batches verifies the batches in between`() {
        let records = download([segment[10..<segment.count - 1]], at: 10)
        #expect(verified(in: records) == Array(starts[1...4]))
    }

    @Test func `a batch that spans two chunks is left for the reader to verify`() {
        let border = starts[2] + 70
        let records = download([segment[0..<border], segment.suffix(from: border)])
        #expect(verified(in: records) == starts.filter { $0 != starts[2] })
    }

    @Test(arguments: 0..<6)
    func `a corrupt batch never counts as verified`(index: Int) {
        var bytes = segment.array
        bytes[starts[index] + 80] ^= 1
        let found = verified(in: download([SharedBytes(bytes)]))
        #expect(!found.contains(starts[index]))
        #expect(found.starts(with: starts.prefix(index)))
    }

    @Test func `every range of a download has the bytes of the segment`() {
        let records = download([segment[10..<200], segment[200..<400]], at: 10)
        #expect(records.positions == 10..<400)
        let bounds = [10, 11, 73, 74, 75, 199, 200, 201, 399, 400]
        for start in bounds {
            for end in bounds where end > start {
                let expected = segment[start..<end]
                #expect(records.bytes(at: start..<end) == expected)
                #expect(SharedBytes(joining: records.slices(at: start..<end)) == expected)
            }
        }
    }
}

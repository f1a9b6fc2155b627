import Bytes
import Model
import Records
import TestSupport
import Testing

@testable import StorageTools
@testable import ToolKit

@Suite("The dump-log tool")
struct DumpLogSegmentsTests {
    /// Dumps a compacted batch with base offset 10 that retains only the records at offsets 11 and 14.
    private func lines(baseSequence: Int32, _ flags: String...) throws -> [String] {
        var header = RecordBatchBuilder.Options()
        header.baseOffset = 10
        header.baseSequence = baseSequence
        var builder = RecordBatchBuilder(header)
        builder.append(
            Record(
                offset: 11, timestamp: Timestamp(7), key: SharedBytes(Array("k".utf8)),
                value: SharedBytes(Array("v".utf8)), headers: []))
        builder.append(
            Record(offset: 14, timestamp: Timestamp(8), key: nil, value: nil, headers: []))
        let batch = try RecordBatchView(try builder.finish())
        let options = try LogDump.Options(
            Arguments(["--files", "0.log"] + flags, flags: DumpLogSegments.flags))
        var cursor = try batch.records()
        var lines: [String] = []
        while let record = try cursor.next() {
            lines.append(LogDump.line(record, of: batch, options: options))
        }
        return lines
    }

    @Test(
        arguments: [(100, 101, 104), (2_147_483_646, 2_147_483_647, 2), (-1, -1, -1)]
            as [(Int32, Int32, Int32)])
    func `dump-log adds the offset delta to the base sequence in a compacted batch`(
        base: Int32, first: Int32, second: Int32
    ) throws {
        #expect(
            try lines(baseSequence: base, "--print-data-log") == [
                "| offset: 11 CreateTime: 7 keySize: 1 valueSize: 1 sequence: \(first) headerKeys: []"
                    + " key: k payload: v",
                "| offset: 14 CreateTime: 8 keySize: -1 valueSize: -1 sequence: \(second) headerKeys: []",
            ])
    }

    @Test func `dump-log --skip-record-metadata prints only the requested keys and values`() throws
    {
        let skip = "--skip-record-metadata"
        #expect(
            try lines(baseSequence: 0, skip, "--print-data-log") == ["| key: k payload: v", ""])
        #expect(try lines(baseSequence: 0, skip, "--deep-iteration") == ["", ""])
    }

    @Test
    func `dump-log omits the sequence fields for a producer snapshot entry that has no batch`() {
        #expect(
            TransactionStateDump.producer(SharedBytes([UInt8](repeating: 0xff, count: 46)))
                == "producerId: -1 producerEpoch: -1 coordinatorEpoch: -1 "
                + "currentTxnFirstOffset: OptionalLong.empty lastTimestamp: -1")
    }
}

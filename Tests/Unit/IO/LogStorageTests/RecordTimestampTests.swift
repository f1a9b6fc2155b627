import Model
import Testing

@testable import LogStorage

@Suite("Record timestamps by offset")
struct RecordTimestampTests {
    private func timestamp(_ test: TestLog, _ offset: Int64, _ bound: Int64) throws -> Int64? {
        try test.log.timestampOfFirstRecord(from: Offset(offset), upTo: Offset(bound))?.rawValue
    }

    @Test func `the timestamp of the first record is found in any segment and batch`() throws {
        var configuration = LogConfiguration()
        configuration.segmentBytes = 1_000
        var test = try TestLog(configuration)
        for batch in 0..<20 {
            try test.append([1, 2, 3], size: 100, time: Int64(1_000 + batch * 3))
        }
        #expect(test.log.segments.count > 2)
        let found = try (0..<60).map { try timestamp(test, $0, 60) }
        #expect(found == Array(1_000..<1_060))
        let extremes = try [.min, 30, 60, .max].map { try timestamp(test, $0, 30) }
        #expect(extremes == [1_000, nil, nil, nil])
    }

    @Test func `a limited number of transaction markers is skipped to find the first record`()
        throws
    {
        var test = try TestLog()
        let markers = Int64(PartitionLog.skippedBatchesMax) + 1
        for producer in 0..<markers { try test.endTransaction(ProducerID(producer), commit: true) }
        try test.append([1], time: 5_000)
        #expect(try timestamp(test, 1, markers) == nil)
        #expect(try timestamp(test, 1, markers + 1) == 5_000)
        #expect(try timestamp(test, 0, markers + 1) == 1_000)
    }
}

import Bytes
import Model
import Ports
import Records
import RemoteLogMetadata
import TestSupport
import Testing

@testable import RemoteStorage

@Suite("The scanner of a remote segment")
struct RemoteSegmentScannerTests {
    /// Returns a batch of 69 bytes with one record.
    private func batch(at offset: Offset, epoch: LeaderEpoch = 3) throws -> [UInt8] {
        var options = RecordBatchBuilder.Options()
        (options.baseOffset, options.partitionLeaderEpoch) = (offset, epoch)
        var builder = RecordBatchBuilder(options)
        builder.append(timestamp: 0, key: nil, value: [7])
        return try builder.finish().array
    }

    /// Scans a segment with offsets 10 to 19 in reads of 100 bytes, and returns the problem.
    private func problem(in log: [UInt8], index: SharedBytes = .empty) throws -> String? {
        let segment = try #require(
            RemoteSegmentMetadata(
                id: .zero, offsets: 10..<20, maxTimestamp: 0, size: Int32(log.count),
                leaderEpochs: [EpochStart(3, at: 10)], hasTransactionIndex: false))
        var scanner = RemoteSegmentScanner(segment, offsetIndex: index)
        while !scanner.isFinished {
            let bytes = SharedBytes(log[scanner.position...].prefix(100))
            do { try scanner.scan(bytes) } catch { return error.description }
        }
        return nil
    }

    @Test func `a segment with gaps between its offsets is intact`() throws {
        let log = try batch(at: 10) + batch(at: 14) + batch(at: 19)
        #expect(try problem(in: log, index: [0, 0, 0, 4, 0, 0, 0, 69]) == nil)
    }

    @Test func `every flipped bit in a segment without offset gaps is detected`() throws {
        let log = try (10..<20).flatMap { try batch(at: Offset($0)) }
        #expect(try problem(in: log) == nil)
        for position in 4 * 69..<5 * 69 {
            for bit in 0..<8 {
                var damaged = log
                damaged[position] ^= 1 << bit
                #expect(try problem(in: damaged) != nil, "bit \(bit) of byte \(position)")
            }
        }
    }

    @Test func `a segment that ends inside a batch is damaged`() throws {
        for length in [70, 130, 137] {
            let log = try (batch(at: 10) + batch(at: 11)).prefix(length)
            #expect(try problem(in: Array(log))?.contains("position 69 is invalid") == true)
        }
    }

    @Test func `an offset index that would make a lookup fail or skip records is damaged`() throws {
        let log = try batch(at: 10) + batch(at: 11) + batch(at: 12)
        #expect(
            try problem(in: log, index: [0, 0, 0, 1, 0, 0, 0, 70])?.contains("no batch") == true)
        #expect(try problem(in: log, index: [0, 0, 0, 1, 0, 0, 0, 138])?.contains("after") == true)
    }
}

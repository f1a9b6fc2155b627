import Model
import Ports
import Records
import TestSupport
import Testing

@testable import LogStorage

/// A failed sync leaves its bytes in the page cache, and no later sync writes them. In these tests, the process
/// restarts without a reboot, and the power fails afterwards.
@Suite("Restart after a failed sync")
struct FailedSyncTests {
    /// Runs `operation`, which must fail because the sync of the files whose names end in `suffix` fails.
    private func failSync(
        of suffix: String, on system: MemoryFileSystem, during operation: () throws -> Void
    ) {
        system.fault = { operation, path in
            operation == "sync" && path.hasSuffix(suffix) ? .failed : nil
        }
        #expect(throws: (any Error).self, performing: operation)
        system.fault = { _, _ in nil }
    }

    @Test func `a header repair whose sync has failed is repeated after a restart`() throws {
        var test = try TestLog()
        for value in 0..<3 { try test.append([value]) }
        try test.checkpoint()
        let path = test.log.active.path(.log)
        let intact = try #require(test.system.contents(path))
        var corrupt = intact
        corrupt[try test.log.active.position(of: 1) + RecordBatchHeader.FieldOffset.crc] ^= 1
        test.system.write(corrupt, to: path)
        func repairHeader() throws -> Bool {
            try SegmentIntegrityScan(test.log.active, isSealed: false, epochs: test.log.epochs)
                .repairHeader()
        }
        failSync(of: ".log", on: test.system) { _ = try repairHeader() }
        #expect(try repairHeader())
        test.system.crash()
        #expect(test.system.contents(path) == intact)
    }
}

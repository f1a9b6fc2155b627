import Bytes
import LogStorage
import Model
import TestSupport
import Testing
import Wire

@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("Reports of corrupt records")
struct CorruptionReportTests {
    enum Resolution: CaseIterable {
        case repair, truncation, retention, removal
    }

    private static let line = "corrupt\t1\t0\torders-0 offsets 1 to 1"
    private let replica: VirtualReplica
    private var partition: Partition { replica.partition }

    /// Creates a leader with three records, whose offset 1 is being repaired.
    init() throws {
        replica = try VirtualReplica(3)
        replica.shard.startCleanerAndScrubber()
        partition.addCorruptRange(CorruptRange(from: 1, to: 2))
    }

    private func summaryAfterRefresh() -> String? {
        replica.loop.run(.seconds(2))
        return partition.context.node.setAside.summary
    }

    @Test(arguments: Resolution.allCases)
    func `a corrupt range is reported from its failed repair until it leaves the log`(
        resolution: Resolution
    ) throws {
        #expect(summaryAfterRefresh() == "")
        partition.markUnrepaired(at: 1)
        #expect(summaryAfterRefresh() == Self.line)
        switch resolution {
        case .repair: partition.removeCorruptRange(at: 1)
        case .truncation:
            try partition.log.truncateFully(andStartAt: 0, now: 0)
            partition.removeTruncatedCorruptRanges()
        case .retention: _ = try partition.log.advanceLogStart(to: 2)
        case .removal: partition.replicaManager.partitions[partition.key] = nil
        }
        #expect(summaryAfterRefresh() == "")
    }

    @Test func `a corrupt range stays in the report while its repair is retried`() {
        partition.markAllUnrepaired()
        partition.addCorruptRange(CorruptRange(from: 1, to: 2, isSuspected: true))
        #expect(partition.corruptRanges.map(\.isUnrepaired) == [false])
        #expect(summaryAfterRefresh() == Self.line)
    }
}

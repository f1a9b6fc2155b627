import Bytes
import LogStorage
import Model
import TestSupport
import Testing
import Wire

@testable import ReplicaRecovery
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
        try resolve(resolution)
        #expect(summaryAfterRefresh() == "")
    }

    @Test(arguments: [Resolution.truncation, .retention, .removal])
    func `a finding of the scrubber ends when its segment leaves the log`(resolution: Resolution)
        throws
    {
        let findings = ScrubFindings(
            partition.replicaManager,
            metrics: ScrubMetrics(registry: partition.context.node.metrics))
        func isNew() -> Bool {
            replica.loop.run(.seconds(2))
            return findings.add(.init(key: partition.key, baseOffset: 0), endingAt: 2)
        }
        let before = [isNew(), isNew()]
        try resolve(resolution)
        #expect(before + [isNew()] == [true, false, true])
    }

    private func resolve(_ resolution: Resolution) throws {
        switch resolution {
        case .repair: partition.removeCorruptRange(at: 1)
        case .truncation:
            try partition.log.truncateFully(andStartAt: 0, now: 0)
            partition.removeTruncatedCorruptRanges()
        case .retention: _ = try partition.log.advanceLogStart(to: 2)
        case .removal: partition.replicaManager.partitions[partition.key] = nil
        }
    }

    @Test func `a corrupt range stays in the report while its repair is retried`() {
        partition.markUnrepaired(at: 1)
        partition.addCorruptRange(CorruptRange(from: 1, to: 2, isSuspected: true))
        #expect(partition.corruptRanges.map(\.isUnrepaired) == [false])
        #expect(summaryAfterRefresh() == Self.line)
    }
}

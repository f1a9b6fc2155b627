import Bytes
import LogDirectories
import LogIntegrity
import LogStorage
import Model
import Replication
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
        case truncation, retention, removal
    }

    private static let line = "corrupt\t1\t0\torders-0 offsets 1 to 1"
    private let replica: VirtualReplica
    private var partition: Partition { replica.partition }

    /// Creates a leader with three records, whose offset 1 is corrupt.
    init() throws {
        replica = try VirtualReplica(3, errors: { _ in })
        replica.shard.startCleanerAndScrubber()
        try replica.damageBatch(at: 1)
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
        #expect(partition.firstCorruptRange(from: 0) == CorruptRange(from: 1, to: 2))
        replica.loop.run(.seconds(10))
        #expect(summaryAfterRefresh() == Self.line)
        #expect(partition.firstCorruptRange(from: 0)?.isUnrepaired == true)
        switch resolution {
        case .truncation: try partition.log.truncateFully(andStartAt: 0, now: 0)
        case .retention: _ = try partition.log.advanceLogStart(to: 2)
        case .removal: partition.replicaManager.removePartition(partition.key)
        }
        #expect(summaryAfterRefresh() == "")
        #expect(resolution == .removal || !partition.log.mayBeDamaged)
    }

    @Test func `a corrupt range stays in the report while a new leader epoch retries its repair`() {
        replica.loop.run(.seconds(12))
        replica.lead(by: 2, in: 1)
        #expect(summaryAfterRefresh() == Self.line)
        #expect(partition.log.repairState == .pending)
    }

    @Test(arguments: [(1, 3), (2, 1)] as [(Int, Offset)], [RepairState.pending, .failed])
    func `a leader does not count damaged uncommitted records while it looks for a successor`(
        limits: (minInSync: Int, end: Offset), earlierState: RepairState
    ) throws {
        let (minInSync, expectedEnd) = limits
        let replica = try VirtualReplica(3, ["min.insync.replicas=\(minInSync)"], errors: { _ in })
        let partition = replica.partition
        replica.shard.startCleanerAndScrubber()
        try replica.damageBatch(at: 1)
        replica.lead(by: .none, in: 1)
        partition.idleHighWatermark = 0
        partition.setRepairState(earlierState)
        replica.lead(by: 1, in: 2)
        replica.loop.run(.seconds(5))
        #expect(partition.leader?.ownAcknowledgedEnd == expectedEnd)
        replica.loop.run(.seconds(10))
        #expect(partition.leader?.ownAcknowledgedEnd == 3)
    }
}

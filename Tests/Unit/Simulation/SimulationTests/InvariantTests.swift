import InvariantChecking
import Model
import SimulatedIO
import Simulation
import TestSupport
import Testing

@Suite("Invariant checks for partitions")
struct PartitionInvariantTests {
    private let fixture: CheckerFixture

    init() throws {
        fixture = try CheckerFixture()
        fixture.commit(isr: [1, 2])
    }

    @Test func `the checker accepts a committed record that is durable on all ISR members`() throws
    {
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        fixture.observeReplica(2, leads: false, end: 1, highWatermark: 1)
        #expect(fixture.violated.isEmpty)
    }

    @Test func `the checker reports a commit of a record that an ISR member lacks`() throws {
        try fixture.write(1, 0)
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        #expect(fixture.violated.contains(.committedIsDurable))
    }

    @Test func `the checker reports a commit of a record that an ISR member has not fsynced`()
        throws
    {
        try fixture.write(1, 0)
        try fixture.write(2, 0, synced: false)
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        #expect(fixture.violated == [.committedIsDurable])
    }

    @Test func `the checker reports a commit that relies on a disk that ignores fsync`() throws {
        fixture.disks[1].ignoresSyncs = true
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        #expect(fixture.violated == [.committedIsDurable])
    }

    @Test func `the checker reports a follower whose log diverges below the high watermark`() throws
    {
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        try fixture.write(3, 0, value: "x")
        fixture.observeReplica(3, leads: false, end: 1, highWatermark: 1)
        #expect(fixture.violated == [.logsMatch])
    }

    @Test func `the checker reports a follower whose high watermark exceeds every leader's`() throws
    {
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.observeReplica(2, leads: false, end: 1, highWatermark: 1)
        #expect(fixture.violated == [.logsMatch])
    }

    @Test func `the checker reports a new partition leader that lacks committed records`() throws {
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        fixture.commit(isr: [3], leader: 3, epoch: 1, partitionEpoch: 1, at: 2)
        fixture.observeReplica(3, epoch: 1, partitionEpoch: 1, isr: [3], end: 0, highWatermark: 0)
        #expect(fixture.violated.contains(.leaderIsComplete))
    }

    @Test(arguments: [Int64(1), 0])
    func `the checker reports a replica outside the ISR only if it truncates committed records`(
        end: Int64
    ) throws {
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        fixture.commit(isr: [1], partitionEpoch: 1, at: 2)
        try fixture.write(2, 1)
        fixture.observeReplica(2, leads: false, end: 2, highWatermark: 0)
        fixture.observeReplica(2, leads: false, end: end, highWatermark: 0)
        #expect(fixture.violated == (end == 0 ? [.intactCopiesSurvive] : []))
    }

    @Test(arguments: [false, true])
    func `the checker reports an unclean leader only if it lacks a record that it once had`(
        hasLostRecord: Bool
    ) throws {
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        fixture.commit(isr: [1], partitionEpoch: 1, at: 2)
        try fixture.write(1, 1)
        fixture.observeReplica(1, partitionEpoch: 1, isr: [1], end: 2, highWatermark: 2)
        if hasLostRecord { fixture.disks[1].remove(fixture.segment(0)) }
        fixture.checker.allowUncleanElection(in: TopicPartition("orders", 0)) { _ in }
        fixture.commitUncleanElection(of: 2, epoch: 1, partitionEpoch: 2, at: 3)
        let end: Int64 = hasLostRecord ? 0 : 1
        fixture.observeReplica(
            2, epoch: 1, partitionEpoch: 2, isr: [2], end: end, highWatermark: end)
        #expect(fixture.violated == (hasLostRecord ? [.electionsKeepReplicatedRecords] : []))
    }

    @Test func `the checker reports an ELR member that lacks committed records`() throws {
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        fixture.commit(isr: [1, 2], elr: [3], partitionEpoch: 1, at: 2)
        #expect(fixture.violated == [.candidatesAreComplete])
    }

    @Test func `the checker reports an ISR member that truncates committed records`() throws {
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        fixture.observeReplica(2, leads: false, end: 0, highWatermark: 0)
        #expect(fixture.violated == [.candidatesAreComplete])
    }

    @Test
    func `the checker tolerates data loss on a node with a replaced disk until it rejoins the ISR`()
        throws
    {
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        fixture.replaceDisk(of: 2)
        fixture.observeReplica(2, incarnation: 2, leads: false, end: 0, highWatermark: 0)
        fixture.commit(isr: [1], partitionEpoch: 1, at: 2)
        #expect(fixture.violated.isEmpty)
        fixture.commit(isr: [1, 2], partitionEpoch: 2, at: 3)
        #expect(fixture.violated == [.candidatesAreComplete])
    }

    @Test
    func `the checker accepts a commit by a leader that has not yet learned of a replaced disk`()
        throws
    {
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.replaceDisk(of: 2)
        fixture.commit(isr: [1], partitionEpoch: 1, at: 2)
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        #expect(fixture.violated.isEmpty)
    }

    @Test
    func `the checker reports a committed record that was never fsynced on a since-replaced disk`()
        throws
    {
        try fixture.write(1, 0)
        try fixture.write(2, 0, synced: false)
        fixture.replaceDisk(of: 2)
        fixture.commit(isr: [1], partitionEpoch: 1, at: 2)
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        #expect(fixture.violated == [.committedIsDurable])
    }

    @Test
    func `the checker verifies a commit made just before the leader steps down`()
        throws
    {
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.observeReplica(1, end: 1, highWatermark: 0)
        fixture.observeReplica(1, leads: false, end: 1, highWatermark: 1)
        #expect(fixture.violated.isEmpty)
        try fixture.write(1, 1)
        fixture.observeReplica(1, epoch: 2, end: 2, highWatermark: 1)
        fixture.observeReplica(1, leads: false, epoch: 3, end: 2, highWatermark: 2)
        #expect(fixture.violated == [.committedIsDurable])
    }

    @Test
    func `the checker accepts a record committed under a just-shrunk ISR by a leader that resigns`()
        throws
    {
        try fixture.write(1, 0)
        fixture.observeReplica(1, end: 1, highWatermark: 0)
        fixture.commit(isr: [1], partitionEpoch: 1, at: 2)
        fixture.commit(isr: [1], leader: nil, epoch: 1, partitionEpoch: 2, at: 3)
        fixture.observeReplica(1, leads: false, epoch: 1, end: 1, highWatermark: 1)
        #expect(fixture.violated.isEmpty)
    }

    @Test
    func `the checker reports a leader epoch entry that remains after its records were truncated`()
        throws
    {
        for offset in 0...1 as ClosedRange<Int64> { try fixture.write(2, offset, epoch: 1) }
        fixture.observeReplica(2, leads: false, end: 2, highWatermark: 0, newestEpochStart: 1)
        #expect(fixture.violated.isEmpty)
        fixture.observeReplica(2, leads: false, end: 1, highWatermark: 0, newestEpochStart: 1)
        #expect(fixture.violated == [.epochsAreOfTheLog])
    }

    @Test func `the checker reports a leader epoch that starts beyond the log end offset`() {
        fixture.observeReplica(1, end: 0, highWatermark: 0, newestEpochStart: 0)
        #expect(fixture.violated.isEmpty)
        fixture.observeReplica(1, end: 0, highWatermark: 0, newestEpochStart: 1)
        #expect(fixture.violated == [.epochsAreOfTheLog])
    }

    @Test func `the checker reports unsynced records below the recovery point`() throws {
        try fixture.writeRecoveryPoint(1, 1)
        try fixture.write(1, 0)
        fixture.observeReplica(1, end: 1, highWatermark: 0)
        try fixture.write(1, 1, synced: false)
        fixture.observeReplica(1, end: 2, highWatermark: 0)
        #expect(fixture.violated.isEmpty)
        try fixture.writeRecoveryPoint(1, 3)
        try fixture.write(1, 2, synced: false)
        fixture.observeReplica(1, end: 3, highWatermark: 0)
        #expect(fixture.violated == [.recoveryPointsHold])
    }

    @Test func `the checker reports compaction above the recovery point`() throws {
        for offset in 0...1 as ClosedRange<Int64> { try fixture.write(1, offset) }
        try fixture.writeRecoveryPoint(1, 1)
        for cleaned in 0...1 as ClosedRange<Int64> {
            fixture.observeReplica(1, end: 2, highWatermark: 0, cleanedUpTo: cleaned)
        }
        #expect(fixture.violated.isEmpty)
        fixture.observeReplica(1, end: 2, highWatermark: 0, cleanedUpTo: 2)
        #expect(fixture.violated == [.recoveryPointsHold])
    }

    @Test
    func
        `the checker reports a log start offset beyond uncommitted records or what retention allows`()
        throws
    {
        for offset in 0...1 as ClosedRange<Int64> {
            for node in 1...2 { try fixture.write(node, offset, base: offset) }
        }
        fixture.observeReplica(1, end: 2, highWatermark: 2)
        #expect(fixture.violated.isEmpty)
        fixture.observeReplica(1, end: 2, highWatermark: 2, start: 1)
        #expect(fixture.violated == [.logStartRespectsRetention])
        fixture.observeReplica(2, leads: false, end: 3, highWatermark: 2, start: 3)
        #expect(fixture.checker.violations.count == 2)
    }

    @Test
    func `the checker reports a reassignment that completes before the new replica is in sync`() {
        fixture.commit(isr: [1, 2], adding: [3], partitionEpoch: 1, at: 2)
        #expect(fixture.violated.isEmpty)
        fixture.commit(isr: [1, 2], partitionEpoch: 2, at: 3)
        #expect(fixture.violated == [.addedReplicasAreInSync])
    }

    @Test
    func `the checker reports a latest offset that is uncommitted or omits acknowledged records`()
        throws
    {
        for node in 1...2 { try fixture.write(node, 0) }
        fixture.observeReplica(1, end: 1, highWatermark: 1)
        let leadership = try #require(fixture.checker.leadership(of: TopicPartition("orders", 0)))
        fixture.checker.checkLatestOffset(1, of: leadership, acknowledged: 1)
        #expect(fixture.violated.isEmpty)
        fixture.checker.checkLatestOffset(2, of: leadership, acknowledged: 1)
        fixture.checker.checkLatestOffset(0, of: leadership, acknowledged: 1)
        #expect(fixture.violated == [.endsAreCurrent, .endsAreCurrent])
    }

    @Test
    func `the checker reports a replica that is recreated while another directory has its log`()
        throws
    {
        try fixture.write(3, 0)
        fixture.observeReplica(3, leads: false, end: 1, highWatermark: 0)
        fixture.observeReplica(3, incarnation: 2, leads: false, end: 1, highWatermark: 0)
        #expect(fixture.violated.isEmpty)
        fixture.observeReplica(
            3, incarnation: 3, leads: false, end: 0, highWatermark: 0, in: "/data2")
        #expect(fixture.violated == [.replicasKeepTheirLogs])
    }

    @Test func `the checker reports two partition leaders in the same leader epoch`() {
        fixture.observeReplica(1, end: 0, highWatermark: 0)
        fixture.observeReplica(2, end: 0, highWatermark: 0)
        #expect(fixture.violated == [.oneLeaderPerLeaderEpoch])
    }

    @Test func `the checker reports a partition high watermark that decreases`() throws {
        for offset in 0...1 { for node in 1...2 { try fixture.write(node, Int64(offset)) } }
        fixture.observeReplica(1, end: 2, highWatermark: 2)
        fixture.observeReplica(1, end: 2, highWatermark: 1)
        #expect(fixture.violated == [.highWatermarkNeverFalls])
    }

    @Test
    func `the checker reports a leader that uses a smaller ISR than the controller committed`() {
        fixture.observeReplica(1, isr: [1], end: 0, highWatermark: 0)
        #expect(fixture.violated == [.isrIsAsCommitted])
    }

    @Test func `the checker reports a leader that uses an uncommitted partition epoch`() {
        fixture.observeReplica(1, partitionEpoch: 5, end: 0, highWatermark: 0)
        #expect(fixture.violated == [.isrIsAsCommitted])
    }

    @Test
    func `the checker reports a leader that uses an old partition epoch that was never committed`()
    {
        fixture.commit(isr: [1, 2], partitionEpoch: 7, at: 2)
        fixture.observeReplica(1, partitionEpoch: 5, end: 0, highWatermark: 0)
        #expect(fixture.violated == [.isrIsAsCommitted])
    }

    @Test func `the checker reports a record that is acknowledged before it is committed`() throws {
        fixture.checker.checkAcknowledged(0, of: TopicPartition("orders", 0))
        #expect(fixture.violated == [.acknowledgedIsCommitted])
    }

    @Test func `the checker reports a consumer that receives an uncommitted record`() {
        fixture.checker.checkConsumed(0, of: TopicPartition("orders", 0))
        #expect(fixture.violated == [.readsAreCommitted])
    }

    @Test func `the checker reports a partition whose leader is not in the ISR`() {
        fixture.commit(isr: [2], leader: 1, partitionEpoch: 1, at: 2)
        #expect(fixture.violated == [.partitionStatesAreValid])
    }

    @Test func `the checker reports two nodes with different metadata at the same offset`() {
        fixture.checker.observe(fixture.image([1, 3], [], 1, 0, 0, 1), of: 2)
        #expect(fixture.violated == [.metadataAgrees])
    }
}

@Suite("Invariant checks for the quorum")
struct QuorumInvariantTests {
    private let fixture: CheckerFixture
    private let log = "__cluster_metadata-0"

    init() throws { fixture = try CheckerFixture() }

    private func commitOne() throws {
        for node in 1...2 { try fixture.write(node, 0, epoch: 1, to: log) }
        fixture.observeQuorum(1, highWatermark: 1)
    }

    @Test func `the checker accepts a quorum commit that is durable on a majority`() throws {
        try commitOne()
        fixture.observeQuorum(2, leads: false, highWatermark: 1)
        #expect(fixture.violated.isEmpty)
    }

    @Test func `the checker reports a quorum commit that is durable only on the leader`() throws {
        try fixture.write(1, 0, epoch: 1, to: log)
        try fixture.write(2, 0, epoch: 1, to: log, synced: false)
        fixture.observeQuorum(1, highWatermark: 1)
        #expect(fixture.violated == [.quorumCommitsOnMajority])
    }

    @Test func `the checker reports a quorum commit that counts a voter with a new directory id`()
        throws
    {
        fixture.replaceDisk(of: 2)
        try commitOne()
        #expect(fixture.violated == [.quorumCommitsOnMajority])
    }

    @Test
    func `the checker accepts a quorum commit that was durable on a disk before its replacement`()
        throws
    {
        for node in 1...2 { try fixture.write(node, 0, epoch: 1, to: log) }
        fixture.replaceDisk(of: 2)
        fixture.observeQuorum(1, highWatermark: 1)
        #expect(fixture.violated.isEmpty)
    }

    @Test func `the checker reports a voter change made before the previous one is committed`()
        throws
    {
        try commitOne()
        fixture.observeQuorum(1, highWatermark: 1, votersOffset: 0)
        fixture.observeQuorum(1, highWatermark: 1, votersOffset: 1)
        #expect(fixture.violated.isEmpty)
        fixture.observeQuorum(1, highWatermark: 1, votersOffset: 2)
        #expect(fixture.violated == [.votersChangeOneByOne])
    }

    @Test func `the checker reports a node that uses a voter set that was truncated from its log`()
    {
        fixture.observeQuorum(1, leads: false, highWatermark: nil, votersOffset: 4, logEnd: 5)
        #expect(fixture.violated.isEmpty)
        fixture.observeQuorum(1, leads: false, highWatermark: nil, votersOffset: 4, logEnd: 4)
        #expect(fixture.violated == [.votersAreOfTheLog])
    }

    @Test func `the checker reports two quorum leaders in the same term`() {
        fixture.observeQuorum(1, highWatermark: nil)
        fixture.observeQuorum(2, highWatermark: nil)
        #expect(fixture.violated == [.oneLeaderPerTerm])
    }

    @Test func `the checker reports a quorum leader that lacks committed records`() throws {
        try commitOne()
        fixture.observeQuorum(3, term: 2, highWatermark: nil)
        #expect(fixture.violated == [.quorumLeaderIsComplete])
    }

    @Test func `the checker reports a quorum follower whose log diverges from the committed log`()
        throws
    {
        try commitOne()
        try fixture.write(3, 0, epoch: 1, value: "x", to: log)
        fixture.observeQuorum(3, leads: false, highWatermark: 1)
        #expect(fixture.violated == [.quorumLogsMatch])
    }

    @Test func `the checker reports a quorum term or high watermark that decreases`() throws {
        try commitOne()
        fixture.observeQuorum(1, leads: false, term: 0, highWatermark: 1)
        #expect(fixture.violated == [.quorumNeverGoesBack])
        fixture.observeQuorum(2, leads: false, highWatermark: 1)
        fixture.observeQuorum(2, leads: false, highWatermark: 0)
        #expect(fixture.checker.violations.count == 2)
    }

    @Test func `the checker reports a stored term that decreases or a stored vote that changes`()
        throws
    {
        try fixture.writeElection(1, term: 4)
        try fixture.writeElection(1, term: 5, voted: 2)
        try fixture.writeElection(1, term: 6)
        #expect(fixture.violated.isEmpty)
        try fixture.writeElection(2, term: 5, voted: 2)
        try fixture.writeElection(2, term: 5, voted: 1)
        #expect(fixture.violated == [.termsOnDiskNeverFall])
        try fixture.writeElection(3, term: 5)
        try fixture.writeElection(3, term: 4)
        #expect(fixture.violated.dropFirst().first == .termsOnDiskNeverFall)
    }

    @Test func `the checker reports a vote that is stored without an fsync`() throws {
        try fixture.writeElection(1, term: 4, voted: 2, synced: false)
        #expect(fixture.violated == [.termsOnDiskNeverFall])
    }

    @Test func `the checker reports a voter that votes for two candidates in one term`() {
        fixture.checker.recordVote(3, votesFor: 1, in: 5)
        fixture.checker.recordVote(3, votesFor: 1, in: 5)
        fixture.checker.recordVote(3, votesFor: 2, in: 6)
        #expect(fixture.violated.isEmpty)
        fixture.checker.recordVote(3, votesFor: 2, in: 5)
        #expect(fixture.violated == [.oneVotePerTerm])
    }

    @Test func `the checker reports a leader that commits only entries from earlier terms`() throws
    {
        for node in 1...2 { try fixture.write(node, 0, epoch: 1, to: log) }
        fixture.observeQuorum(1, term: 2, highWatermark: 1)
        #expect(fixture.violated == [.quorumCommitsItsTerm])
    }

    @Test func `the checker reports a voter that loses its vote in a restart`() {
        fixture.checker.recordVote(3, votesFor: 1, in: 5)
        fixture.observeQuorum(3, incarnation: 2, leads: false, term: 4, highWatermark: nil)
        #expect(fixture.violated == [.votesAreRemembered])
    }

    @Test func `the checker reports a superseded quorum leader that does not step down`() {
        fixture.observeQuorum(1, highWatermark: nil)
        fixture.observeQuorum(2, term: 2, highWatermark: nil)
        for _ in 0..<30 {
            fixture.time.advance(.milliseconds(100))
            fixture.observeQuorum(1, highWatermark: nil)
        }
        #expect(fixture.violated == [.oldLeadersStepDown])
    }

    @Test func `the checker accepts a second vote in a term from a node with a new directory id`() {
        fixture.checker.recordVote(3, votesFor: 1, in: 5)
        fixture.replaceDisk(of: 3)
        fixture.checker.recordVote(3, votesFor: 2, in: 5)
        #expect(fixture.violated.isEmpty)
    }

    @Test
    func
        `the checker does not attribute a vote stored on a node's old disk to its replacement disk`()
    {
        fixture.replaceDisk(of: 3)
        fixture.checker.recordVote(3, fixture.directoryIDs[2], votesFor: 3, in: 7)
        fixture.observeQuorum(3, incarnation: 2, leads: false, term: 0, highWatermark: nil)
        #expect(fixture.violated.isEmpty)
        fixture.checker.recordVote(3, votesFor: 3, in: 7)
        fixture.observeQuorum(3, incarnation: 2, leads: false, term: 0, highWatermark: nil)
        #expect(fixture.violated == [.votesAreRemembered])
    }
}

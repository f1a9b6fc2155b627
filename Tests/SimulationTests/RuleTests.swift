import Model
import Simulation
import TestSupport
import Testing

@Suite("Checker rules for partitions")
struct PartitionRuleTests {
    private let stage: CheckerStage

    init() throws {
        stage = try CheckerStage()
        stage.commit(isr: [1, 2])
    }

    @Test func `the checker accepts a commit that is durable on all ISR members`() throws {
        for node in 1...2 { try stage.write(node, 0) }
        stage.see(1, end: 1, highWatermark: 1)
        stage.see(2, leads: false, end: 1, highWatermark: 1)
        #expect(stage.broken.isEmpty)
    }

    @Test func `the checker reports a commit of a record that an ISR member lacks`() throws {
        try stage.write(1, 0)
        stage.see(1, end: 1, highWatermark: 1)
        #expect(stage.broken.contains(.committedIsDurable))
    }

    @Test func `the checker reports a commit of a record that an ISR member has not fsynced`()
        throws
    {
        try stage.write(1, 0)
        try stage.write(2, 0, synced: false)
        stage.see(1, end: 1, highWatermark: 1)
        #expect(stage.broken == [.committedIsDurable])
    }

    @Test func `the checker reports a commit that relies on a disk that ignores fsync`() throws {
        stage.disks[1].liesAboutSyncs = true
        for node in 1...2 { try stage.write(node, 0) }
        stage.see(1, end: 1, highWatermark: 1)
        #expect(stage.broken == [.committedIsDurable])
    }

    @Test func `the checker reports a follower whose log diverges below the high watermark`() throws
    {
        for node in 1...2 { try stage.write(node, 0) }
        stage.see(1, end: 1, highWatermark: 1)
        try stage.write(3, 0, value: "x")
        stage.see(3, leads: false, end: 1, highWatermark: 1)
        #expect(stage.broken == [.logsMatch])
    }

    @Test func `the checker reports a follower whose high watermark exceeds every leader's`() throws
    {
        for node in 1...2 { try stage.write(node, 0) }
        stage.see(2, leads: false, end: 1, highWatermark: 1)
        #expect(stage.broken == [.logsMatch])
    }

    @Test func `the checker reports a new partition leader that lacks committed records`() throws {
        for node in 1...2 { try stage.write(node, 0) }
        stage.see(1, end: 1, highWatermark: 1)
        stage.commit(isr: [3], leader: 3, epoch: 1, partitionEpoch: 1, at: 2)
        stage.see(3, epoch: 1, partitionEpoch: 1, isr: [3], end: 0, highWatermark: 0)
        #expect(stage.broken.contains(.leaderIsComplete))
    }

    @Test func `the checker reports an ELR member that lacks committed records`() throws {
        for node in 1...2 { try stage.write(node, 0) }
        stage.see(1, end: 1, highWatermark: 1)
        stage.commit(isr: [1, 2], elr: [3], partitionEpoch: 1, at: 2)
        #expect(stage.broken == [.candidatesAreComplete])
    }

    @Test func `the checker reports an ISR member that truncates committed records`() throws {
        for node in 1...2 { try stage.write(node, 0) }
        stage.see(1, end: 1, highWatermark: 1)
        stage.see(2, leads: false, end: 0, highWatermark: 0)
        #expect(stage.broken == [.candidatesAreComplete])
    }

    @Test func `the checker exempts a node with a replaced disk until it rejoins the ISR`() throws {
        for node in 1...2 { try stage.write(node, 0) }
        stage.see(1, end: 1, highWatermark: 1)
        stage.exchangeDisk(of: 2)
        stage.see(2, life: 2, leads: false, end: 0, highWatermark: 0)
        stage.commit(isr: [1], partitionEpoch: 1, at: 2)
        #expect(stage.broken.isEmpty)
        stage.commit(isr: [1, 2], partitionEpoch: 2, at: 3)
        #expect(stage.broken == [.candidatesAreComplete])
    }

    @Test
    func `the checker accepts a commit by a leader that has not yet learned of a replaced disk`()
        throws
    {
        for node in 1...2 { try stage.write(node, 0) }
        stage.exchangeDisk(of: 2)
        stage.commit(isr: [1], partitionEpoch: 1, at: 2)
        stage.see(1, end: 1, highWatermark: 1)
        #expect(stage.broken.isEmpty)
    }

    @Test
    func `the checker reports a commit of a record that was never durable on a replaced disk`()
        throws
    {
        try stage.write(1, 0)
        try stage.write(2, 0, synced: false)
        stage.exchangeDisk(of: 2)
        stage.commit(isr: [1], partitionEpoch: 1, at: 2)
        stage.see(1, end: 1, highWatermark: 1)
        #expect(stage.broken == [.committedIsDurable])
    }

    @Test
    func `the checker verifies a commit made in the same turn in which the leader steps down`()
        throws
    {
        for node in 1...2 { try stage.write(node, 0) }
        stage.see(1, end: 1, highWatermark: 0)
        stage.see(1, leads: false, end: 1, highWatermark: 1)
        #expect(stage.broken.isEmpty)
        try stage.write(1, 1)
        stage.see(1, epoch: 2, end: 2, highWatermark: 1)
        stage.see(1, leads: false, epoch: 3, end: 2, highWatermark: 2)
        #expect(stage.broken == [.committedIsDurable])
    }

    @Test
    func `the checker accepts a resigning leader's commit that relies on a recently shrunk ISR`()
        throws
    {
        try stage.write(1, 0)
        stage.see(1, end: 1, highWatermark: 0)
        stage.commit(isr: [1], partitionEpoch: 1, at: 2)
        stage.commit(isr: [1], leader: nil, epoch: 1, partitionEpoch: 2, at: 3)
        stage.see(1, leads: false, epoch: 1, end: 1, highWatermark: 1)
        #expect(stage.broken.isEmpty)
    }

    @Test func `the checker reports a truncated log that keeps the epoch of the removed records`()
        throws
    {
        for offset in 0...1 as ClosedRange<Int64> { try stage.write(2, offset, epoch: 1) }
        stage.see(2, leads: false, end: 2, highWatermark: 0, newestEpochStart: 1)
        #expect(stage.broken.isEmpty)
        stage.see(2, leads: false, end: 1, highWatermark: 0, newestEpochStart: 1)
        #expect(stage.broken == [.epochsAreOfTheLog])
    }

    @Test func `the checker reports a leader epoch that starts beyond the log end offset`() {
        stage.see(1, end: 0, highWatermark: 0, newestEpochStart: 0)
        #expect(stage.broken.isEmpty)
        stage.see(1, end: 0, highWatermark: 0, newestEpochStart: 1)
        #expect(stage.broken == [.epochsAreOfTheLog])
    }

    @Test func `the checker reports unsynced records below the recovery point`() throws {
        try stage.writeRecoveryPoint(1, 1)
        try stage.write(1, 0)
        stage.see(1, end: 1, highWatermark: 0)
        try stage.write(1, 1, synced: false)
        stage.see(1, end: 2, highWatermark: 0)
        #expect(stage.broken.isEmpty)
        try stage.writeRecoveryPoint(1, 3)
        try stage.write(1, 2, synced: false)
        stage.see(1, end: 3, highWatermark: 0)
        #expect(stage.broken == [.recoveryPointsHold])
    }

    @Test func `the checker reports compaction above the recovery point`() throws {
        for offset in 0...1 as ClosedRange<Int64> { try stage.write(1, offset) }
        try stage.writeRecoveryPoint(1, 1)
        for cleaned in 0...1 as ClosedRange<Int64> {
            stage.see(1, end: 2, highWatermark: 0, cleanedUpTo: cleaned)
        }
        #expect(stage.broken.isEmpty)
        stage.see(1, end: 2, highWatermark: 0, cleanedUpTo: 2)
        #expect(stage.broken == [.recoveryPointsHold])
    }

    @Test
    func `the checker reports a log start offset that passes retained or uncommitted records`()
        throws
    {
        for offset in 0...1 as ClosedRange<Int64> {
            for node in 1...2 { try stage.write(node, offset, base: offset) }
        }
        stage.see(1, end: 2, highWatermark: 2)
        #expect(stage.broken.isEmpty)
        stage.see(1, end: 2, highWatermark: 2, start: 1)
        #expect(stage.broken == [.onlyTheOldIsForgotten])
        stage.see(2, leads: false, end: 3, highWatermark: 2, start: 3)
        #expect(stage.checker.violations.count == 2)
    }

    @Test
    func `the checker reports a reassignment that completes before the new replica is in sync`() {
        stage.commit(isr: [1, 2], adding: [3], partitionEpoch: 1, at: 2)
        #expect(stage.broken.isEmpty)
        stage.commit(isr: [1, 2], partitionEpoch: 2, at: 3)
        #expect(stage.broken == [.newcomersAreInSync])
    }

    @Test
    func `the checker reports a latest offset that is uncommitted or omits acknowledged records`()
        throws
    {
        for node in 1...2 { try stage.write(node, 0) }
        stage.see(1, end: 1, highWatermark: 1)
        let leadership = try #require(stage.checker.leadership(of: TopicPartition("orders", 0)))
        stage.checker.toldEnd(1, of: leadership, acknowledged: 1)
        #expect(stage.broken.isEmpty)
        stage.checker.toldEnd(2, of: leadership, acknowledged: 1)
        stage.checker.toldEnd(0, of: leadership, acknowledged: 1)
        #expect(stage.broken == [.endsAreCurrent, .endsAreCurrent])
    }

    @Test
    func `the checker reports a replica that is recreated while another directory has its log`()
        throws
    {
        try stage.write(3, 0)
        stage.see(3, leads: false, end: 1, highWatermark: 0)
        stage.see(3, life: 2, leads: false, end: 1, highWatermark: 0)
        #expect(stage.broken.isEmpty)
        stage.see(3, life: 3, leads: false, end: 0, highWatermark: 0, in: "/data2")
        #expect(stage.broken == [.replicasKeepTheirLogs])
    }

    @Test func `the checker reports two partition leaders in the same leader epoch`() {
        stage.see(1, end: 0, highWatermark: 0)
        stage.see(2, end: 0, highWatermark: 0)
        #expect(stage.broken == [.oneLeaderPerLeaderEpoch])
    }

    @Test func `the checker reports a partition high watermark that decreases`() throws {
        for offset in 0...1 { for node in 1...2 { try stage.write(node, Int64(offset)) } }
        stage.see(1, end: 2, highWatermark: 2)
        stage.see(1, end: 2, highWatermark: 1)
        #expect(stage.broken == [.highWatermarkNeverFalls])
    }

    @Test
    func `the checker reports a leader that uses a smaller ISR than the controller committed`() {
        stage.see(1, isr: [1], end: 0, highWatermark: 0)
        #expect(stage.broken == [.isrIsAsCommitted])
    }

    @Test func `the checker reports a leader that uses an uncommitted partition epoch`() {
        stage.see(1, partitionEpoch: 5, end: 0, highWatermark: 0)
        #expect(stage.broken == [.isrIsAsCommitted])
    }

    @Test
    func `the checker reports a leader that uses an old partition epoch that was never committed`()
    {
        stage.commit(isr: [1, 2], partitionEpoch: 7, at: 2)
        stage.see(1, partitionEpoch: 5, end: 0, highWatermark: 0)
        #expect(stage.broken == [.isrIsAsCommitted])
    }

    @Test func `the checker reports a record that is acknowledged before it is committed`() throws {
        stage.checker.acknowledged(0, of: TopicPartition("orders", 0))
        #expect(stage.broken == [.acknowledgedIsCommitted])
    }

    @Test func `the checker reports a consumer that receives an uncommitted record`() {
        stage.checker.wasRead(0, of: TopicPartition("orders", 0))
        #expect(stage.broken == [.readsAreCommitted])
    }

    @Test func `the checker reports a partition whose leader is not in the ISR`() {
        stage.commit(isr: [2], leader: 1, partitionEpoch: 1, at: 2)
        #expect(stage.broken == [.partitionStatesAreValid])
    }

    @Test func `the checker reports two nodes with different metadata at the same offset`() {
        stage.checker.observe(stage.image([1, 3], [], 1, 0, 0, 1), of: 2)
        #expect(stage.broken == [.metadataAgrees])
    }
}

@Suite("Checker rules for the quorum")
struct QuorumRuleTests {
    private let stage: CheckerStage
    private let log = "__cluster_metadata-0"

    init() throws { stage = try CheckerStage() }

    private func commitOne() throws {
        for node in 1...2 { try stage.write(node, 0, epoch: 1, to: log) }
        stage.seeQuorum(1, highWatermark: 1)
    }

    @Test func `the checker accepts a quorum commit that is durable on a majority`() throws {
        try commitOne()
        stage.seeQuorum(2, leads: false, highWatermark: 1)
        #expect(stage.broken.isEmpty)
    }

    @Test func `the checker reports a quorum commit that is durable only on the leader`() throws {
        try stage.write(1, 0, epoch: 1, to: log)
        try stage.write(2, 0, epoch: 1, to: log, synced: false)
        stage.seeQuorum(1, highWatermark: 1)
        #expect(stage.broken == [.quorumCommitsOnMajority])
    }

    @Test func `the checker reports a quorum commit that counts a voter with a new directory id`()
        throws
    {
        stage.exchangeDisk(of: 2)
        try commitOne()
        #expect(stage.broken == [.quorumCommitsOnMajority])
    }

    @Test
    func `the checker accepts a quorum commit that was durable on a disk before its replacement`()
        throws
    {
        for node in 1...2 { try stage.write(node, 0, epoch: 1, to: log) }
        stage.exchangeDisk(of: 2)
        stage.seeQuorum(1, highWatermark: 1)
        #expect(stage.broken.isEmpty)
    }

    @Test func `the checker reports a voter change made before the previous one is committed`()
        throws
    {
        try commitOne()
        stage.seeQuorum(1, highWatermark: 1, votersOffset: 0)
        stage.seeQuorum(1, highWatermark: 1, votersOffset: 1)
        #expect(stage.broken.isEmpty)
        stage.seeQuorum(1, highWatermark: 1, votersOffset: 2)
        #expect(stage.broken == [.votersChangeOneByOne])
    }

    @Test func `the checker reports a node that uses a voter set that was truncated from its log`()
    {
        stage.seeQuorum(1, leads: false, highWatermark: nil, votersOffset: 4, logEnd: 5)
        #expect(stage.broken.isEmpty)
        stage.seeQuorum(1, leads: false, highWatermark: nil, votersOffset: 4, logEnd: 4)
        #expect(stage.broken == [.votersAreOfTheLog])
    }

    @Test func `the checker reports two quorum leaders in the same term`() {
        stage.seeQuorum(1, highWatermark: nil)
        stage.seeQuorum(2, highWatermark: nil)
        #expect(stage.broken == [.oneLeaderPerTerm])
    }

    @Test func `the checker reports a quorum leader that lacks committed records`() throws {
        try commitOne()
        stage.seeQuorum(3, term: 2, highWatermark: nil)
        #expect(stage.broken == [.quorumLeaderIsComplete])
    }

    @Test func `the checker reports a quorum follower whose log diverges from the committed log`()
        throws
    {
        try commitOne()
        try stage.write(3, 0, epoch: 1, value: "x", to: log)
        stage.seeQuorum(3, leads: false, highWatermark: 1)
        #expect(stage.broken == [.quorumLogsMatch])
    }

    @Test func `the checker reports a quorum term or high watermark that decreases`() throws {
        try commitOne()
        stage.seeQuorum(1, leads: false, term: 0, highWatermark: 1)
        #expect(stage.broken == [.quorumNeverGoesBack])
        stage.seeQuorum(2, leads: false, highWatermark: 1)
        stage.seeQuorum(2, leads: false, highWatermark: 0)
        #expect(stage.checker.violations.count == 2)
    }

    @Test func `the checker reports a stored term that decreases or a stored vote that changes`()
        throws
    {
        try stage.writeElection(1, term: 4)
        try stage.writeElection(1, term: 5, voted: 2)
        try stage.writeElection(1, term: 6)
        #expect(stage.broken.isEmpty)
        try stage.writeElection(2, term: 5, voted: 2)
        try stage.writeElection(2, term: 5, voted: 1)
        #expect(stage.broken == [.termsOnDiskNeverFall])
        try stage.writeElection(3, term: 5)
        try stage.writeElection(3, term: 4)
        #expect(stage.broken.dropFirst().first == .termsOnDiskNeverFall)
    }

    @Test func `the checker reports a vote that is stored without an fsync`() throws {
        try stage.writeElection(1, term: 4, voted: 2, synced: false)
        #expect(stage.broken == [.termsOnDiskNeverFall])
    }

    @Test func `the checker reports a voter that votes for two candidates in one term`() {
        stage.checker.heard(3, votesFor: 1, in: 5)
        stage.checker.heard(3, votesFor: 1, in: 5)
        stage.checker.heard(3, votesFor: 2, in: 6)
        #expect(stage.broken.isEmpty)
        stage.checker.heard(3, votesFor: 2, in: 5)
        #expect(stage.broken == [.oneVotePerTerm])
    }

    @Test func `the checker reports a leader that commits only entries from earlier terms`() throws
    {
        for node in 1...2 { try stage.write(node, 0, epoch: 1, to: log) }
        stage.seeQuorum(1, term: 2, highWatermark: 1)
        #expect(stage.broken == [.quorumCommitsItsTerm])
    }

    @Test func `the checker reports a voter that loses its vote in a restart`() {
        stage.checker.heard(3, votesFor: 1, in: 5)
        stage.seeQuorum(3, life: 2, leads: false, term: 4, highWatermark: nil)
        #expect(stage.broken == [.votesAreRemembered])
    }

    @Test func `the checker reports a superseded quorum leader that does not step down`() {
        stage.seeQuorum(1, highWatermark: nil)
        stage.seeQuorum(2, term: 2, highWatermark: nil)
        for _ in 0..<30 {
            stage.time.pass(.milliseconds(100))
            stage.seeQuorum(1, highWatermark: nil)
        }
        #expect(stage.broken == [.oldLeadersStepDown])
    }

    @Test func `the checker accepts a second vote in a term from a node with a new directory id`() {
        stage.checker.heard(3, votesFor: 1, in: 5)
        stage.exchangeDisk(of: 3)
        stage.checker.heard(3, votesFor: 2, in: 5)
        #expect(stage.broken.isEmpty)
    }

    @Test func `the checker attributes a delayed vote to the replaced disk that stored it`() {
        stage.exchangeDisk(of: 3)
        stage.checker.heard(3, stage.directoryIDs[2], votesFor: 3, in: 7)
        stage.seeQuorum(3, life: 2, leads: false, term: 0, highWatermark: nil)
        #expect(stage.broken.isEmpty)
        stage.checker.heard(3, votesFor: 3, in: 7)
        stage.seeQuorum(3, life: 2, leads: false, term: 0, highWatermark: nil)
        #expect(stage.broken == [.votesAreRemembered])
    }
}

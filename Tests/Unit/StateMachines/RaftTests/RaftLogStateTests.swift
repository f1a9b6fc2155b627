import Model
import Raft
import TestSupport
import Testing

@Suite("RaftLogState")
struct RaftLogStateTests {
    private func log(_ epochs: [(epoch: LeaderEpoch, start: Offset)], end: Offset) -> RaftLogState {
        var log = RaftLogState(configuredVoters: .empty)
        log.append(run(from: 0, epochs, end: end))
        log.synced(log.syncMark)
        return log
    }

    private func run(
        from base: Offset, _ epochs: [(epoch: LeaderEpoch, start: Offset)], end: Offset
    ) -> AppendedBatches {
        AppendedBatches(
            base: base, end: end,
            epochs: epochs.map { OffsetAndEpoch(offset: $0.start, epoch: $0.epoch) })
    }

    @Test func `log comparison finds the epoch at which a follower's log diverges`() {
        let log = log([(1, 0), (3, 5), (4, 8)], end: 10)
        #expect(log.compare(offset: 10, epoch: 4) == .isPrefix)
        #expect(log.compare(offset: 7, epoch: 3) == .isPrefix)
        #expect(log.compare(offset: 0, epoch: 0) == .isPrefix)
        #expect(log.compare(offset: 9, epoch: 3) == .diverges(.init(offset: 8, epoch: 3)))
        #expect(log.compare(offset: 7, epoch: 2) == .diverges(.init(offset: 5, epoch: 1)))
        #expect(log.compare(offset: 12, epoch: 4) == .diverges(.init(offset: 10, epoch: 4)))
    }

    @Test func `a follower behind the log start offset is directed to the snapshot`() {
        var log = log([(1, 0), (3, 5)], end: 10)
        let id = OffsetAndEpoch(offset: 5, epoch: 1)
        log.addSnapshot(.init(id: id, bytes: 100))
        #expect(log.compare(offset: 4, epoch: 1) == .isPrefix, "the log still contains the offset")
        #expect(log.compare(offset: 0, epoch: 0) == .needsSnapshot(id))
        log.advanceStart(to: 5, oldest: id)
        #expect(log.compare(offset: 4, epoch: 1) == .needsSnapshot(id))
        #expect(
            log.compare(offset: 5, epoch: 3) == .needsSnapshot(id),
            "the epoch differs from the snapshot's")
        #expect(log.compare(offset: 5, epoch: 1) == .isPrefix)
        #expect(log.compare(offset: 9, epoch: 3) == .isPrefix)
    }

    @Test func `the Raft log keeps the epoch of the last record below its start offset`() {
        var log = log([(1, 0), (3, 5)], end: 10)
        let id = OffsetAndEpoch(offset: 5, epoch: 1)
        log.addSnapshot(.init(id: id, bytes: 100))
        log.advanceStart(to: 5, oldest: id)
        log.truncate(to: 5)
        #expect(log.position == id)
    }

    @Test
    func `an fsync that started before a truncation does not advance the log's durable end offset`()
    {
        var log = log([(1, 0)], end: 4)
        log.append(run(from: 4, [(1, 4)], end: 8))
        let mark = log.syncMark
        log.truncate(to: 4)
        log.append(run(from: 4, [(2, 4)], end: 9))
        log.synced(mark)
        #expect(log.durableEnd == 4)
        log.synced(log.syncMark)
        #expect(log.isDurable)
    }

    @Test func `the Raft log accepts only batches that start at its end offset with valid epochs`()
    {
        let log = log([(1, 0), (3, 5)], end: 10)
        #expect(log.accepts(run(from: 10, [(3, 10)], end: 12), in: Term(3)))
        #expect(log.accepts(run(from: 10, [(3, 10), (5, 11)], end: 12), in: Term(5)))
        #expect(!log.accepts(run(from: 9, [(3, 9)], end: 12), in: Term(3)))
        #expect(!log.accepts(run(from: 10, [(2, 10)], end: 12), in: Term(3)))
        #expect(!log.accepts(run(from: 10, [(4, 10)], end: 12), in: Term(3)))
        #expect(!log.accepts(run(from: 10, [(5, 10), (4, 11)], end: 12), in: Term(5)))
        #expect(!log.accepts(run(from: 10, [], end: 10), in: Term(3)))
    }

    @Test func `truncating a voter record restores the previous voter set`() {
        let voter = { (id: BrokerID) in VoterSet.Voter(ReplicaKey(id), endpoints: []) }
        let configured = VoterSet([voter(1)])
        var log = RaftLogState(configuredVoters: configured)
        let written = VoterSet([voter(1), voter(2)])
        log.append(
            AppendedBatches(
                base: 0, end: 3, epochs: [.init(offset: 0, epoch: 1)],
                voterSets: [.init(offset: 2, value: written)],
                kraftVersions: [.init(offset: 1, value: 1)]))
        #expect(log.voters.voters == written)
        #expect(log.voters.membership(before: 2) == .init(voters: nil, kraftVersion: 1))
        log.truncate(to: 2)
        #expect(log.voters.voters == configured)
        #expect(log.voters.kraftVersion == 1)
        log.truncate(to: 1)
        #expect(log.voters.kraftVersion == 0)
    }
}

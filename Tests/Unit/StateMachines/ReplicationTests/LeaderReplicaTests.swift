import Model
import TestSupport
import Testing

@testable import Replication

func at(_ seconds: Int64) -> Instant { Instant(nanoseconds: seconds * 1_000_000_000) }

func state(
    leader: BrokerID = 1, epoch: LeaderEpoch = 3, partitionEpoch: PartitionEpoch = 7,
    replicas: [BrokerID] = [1, 2, 3], isr: [BrokerID] = [1, 2, 3], recovering: Bool = false
) -> ReplicaAssignmentState {
    ReplicaAssignmentState(
        leader: leader, leaderEpoch: epoch, partitionEpoch: partitionEpoch, replicas: replicas,
        inSyncReplicas: isr, isRecovering: recovering)
}

func leader(
    _ assigned: ReplicaAssignmentState = state(), end: Offset = 0, highWatermark: Offset = 0,
    minInSync: Int = 2
) -> LeaderReplica {
    LeaderReplica(
        id: 1, state: assigned, logEnd: end, durableEnd: end, highWatermark: highWatermark,
        minInSync: minInSync, now: at(0))
}

@Suite("Followers with a full disk")
struct FullFollowerAdmissionTests {
    @Test func `a full follower joins the ISR only if it delays no write, or if reads need it`() {
        // The leader's epoch starts at offset 5, and its log ends at offset 8.
        let cases: [(minInSync: Int, committed: Offset, offset: Offset, isAdmitted: [Bool])] = [
            (1, 5, 8, [true, false]), (1, 5, 5, [false, false]), (2, 5, 8, [true, true]),
            (2, 5, 5, [false, false]), (2, 3, 5, [true, true]),
        ]
        for (minInSync, committed, offset, isAdmitted) in cases {
            var it = leader(state(isr: [1]), end: 5, highWatermark: committed, minInSync: minInSync)
            it.appended(upTo: 8, now: at(0))
            let results = [false, true].map {
                it.admitsFullFollower(at: offset, receivesWrites: $0)
            }
            #expect(results == isAdmitted, "\(minInSync), \(committed), \(offset)")
        }
    }
}

@Suite("Log start offsets of replicas")
struct LowestLogStartTests {
    @Test
    func `the leader knows the lowest log start offset only after every live follower reports one`()
    {
        var it = leader(end: 9)
        #expect(it.lowestLogStart(own: 5) { _ in true } == .none)
        it.followerReported(2, logStart: 5)
        #expect(it.lowestLogStart(own: 5) { _ in true } == .none)
        #expect(it.lowestLogStart(own: 5) { $0 == 2 } == 5)
        it.followerReported(3, logStart: 3)
        #expect(it.lowestLogStart(own: 5) { _ in true } == 3)
        it.followerReported(3, logStart: 6)
        #expect(it.lowestLogStart(own: 5) { _ in true } == 5)
        it.followerReported(9, logStart: 1)
        #expect(it.lowestLogStart(own: 5) { _ in true } == 5)
    }

    @Test func `advancing a follower's log start offset raises its high watermark`() {
        var it = FollowerReplica(
            state: state(), logEnd: 9, acknowledgedEnd: 4, highWatermark: 2)
        let hasMoved = it.logStartAdvanced(to: 6)
        #expect(hasMoved)
        #expect(it.highWatermark == 6)
        #expect(it.acknowledgedEnd == 6)
        let hasMovedAgain = it.logStartAdvanced(to: 6)
        #expect(!hasMovedAgain)
    }
}

@Suite("Preferred read replica")
struct PreferredReadReplicaTests {
    /// Builds a leader whose follower 2 is caught up and whose follower 3 lags. Both logs start at offset 4.
    private func makeLeader() -> LeaderReplica {
        var it = leader(end: 20)
        for (id, end) in [(BrokerID(2), Offset(20)), (3, 12)] {
            _ = it.followerFetched(id, brokerEpoch: 10, from: end, isEligible: true, now: at(1))
            it.followerReported(id, logStart: 4)
        }
        return it
    }

    @Test func `the preferred read replica is the same-rack follower with the highest end offset`()
    {
        #expect(makeLeader().preferredReadReplica(holding: 8) { _ in true } == 2)
        #expect(makeLeader().preferredReadReplica(holding: 8) { $0 == 3 } == 3)
        #expect(makeLeader().preferredReadReplica(holding: 8) { _ in false } == nil)
    }

    @Test func `a follower that lacks the fetch offset is not a preferred read replica`() {
        #expect(makeLeader().preferredReadReplica(holding: 13) { $0 == 3 } == nil)
        #expect(makeLeader().preferredReadReplica(holding: 3) { _ in true } == nil)
        #expect(leader(end: 20).preferredReadReplica(holding: 0) { _ in true } == nil)
    }

    @Test
    func
        `ties for preferred read replica go to the most recently caught-up follower, then lowest ID`()
    {
        var it = makeLeader()
        _ = it.followerFetched(3, brokerEpoch: 10, from: 20, isEligible: true, now: at(1))
        #expect(it.preferredReadReplica(holding: 8) { _ in true } == 2)
        _ = it.followerFetched(3, brokerEpoch: 10, from: 20, isEligible: true, now: at(2))
        #expect(it.preferredReadReplica(holding: 8) { _ in true } == 3)
    }
}

@Suite("Leader high watermark")
struct LeaderHighWatermarkTests {
    private func fetch(
        _ leader: inout LeaderReplica, _ id: BrokerID, from offset: Offset, now: Instant = at(1)
    ) -> FollowerFetchOutcome {
        leader.followerFetched(id, brokerEpoch: 10, from: offset, isEligible: true, now: now)
    }

    @Test func `the high watermark advances only when every in-sync replica has synced the record`()
    {
        var it = leader()
        it.appended(upTo: 5, now: at(0))
        #expect(fetch(&it, 2, from: 5) == .recorded(highWatermarkMoved: false, change: nil))
        #expect(fetch(&it, 3, from: 4) == .recorded(highWatermarkMoved: false, change: nil))
        // The followers have the records, but the leader's own sync is still running.
        #expect(it.highWatermark == 0)
        #expect(it.acknowledgedBySelf(upTo: 5, now: at(0)) == true)
        #expect(it.highWatermark == 4)
        #expect(fetch(&it, 3, from: 5) == .recorded(highWatermarkMoved: true, change: nil))
        #expect(it.highWatermark == 5)
    }

    @Test func `the high watermark does not decrease when a follower's fetch offset does`() {
        var it = leader()
        it.appended(upTo: 5, now: at(0))
        _ = it.acknowledgedBySelf(upTo: 5, now: at(0))
        _ = fetch(&it, 2, from: 5)
        _ = fetch(&it, 3, from: 5)
        #expect(it.highWatermark == 5)
        _ = fetch(&it, 3, from: 2)
        #expect(it.highWatermark == 5)
    }

    @Test func `the high watermark waits for an ISR member that has not fetched in this epoch`() {
        var it = leader(end: 9, highWatermark: 6)
        it.appended(upTo: 10, now: at(0))
        _ = it.acknowledgedBySelf(upTo: 10, now: at(0))
        _ = fetch(&it, 2, from: 10)
        #expect(it.highWatermark == 6)
        #expect(!it.isHighWatermarkCurrent)
        _ = fetch(&it, 3, from: 10)
        #expect(it.highWatermark == 10)
        #expect(it.isHighWatermarkCurrent)
    }

    @Test func `the high watermark waits for the maximal ISR while an expansion is in flight`() {
        var it = leader(state(isr: [1, 2]))
        it.appended(upTo: 5, now: at(0))
        _ = it.acknowledgedBySelf(upTo: 5, now: at(0))
        guard case .recorded(_, let change?) = fetch(&it, 3, from: 0) else {
            Issue.record("expected an ISR expansion for a follower at the high watermark")
            return
        }
        #expect(change.members.map(\.id) == [1, 2, 3])
        #expect(change.members.map(\.brokerEpoch) == [.none, .none, 10])
        // Broker 3 is not in the ISR yet, but the controller may already have added it.
        #expect(fetch(&it, 2, from: 5) == .recorded(highWatermarkMoved: false, change: nil))
        it.changeFailed(change)
        #expect(fetch(&it, 2, from: 5) == .recorded(highWatermarkMoved: true, change: nil))
        #expect(it.highWatermark == 5)
    }

    @Test func `an ISR shrink advances the high watermark only after the controller confirms it`() {
        var it = leader()
        it.appended(upTo: 5, now: at(0))
        _ = it.acknowledgedBySelf(upTo: 5, now: at(0))
        _ = fetch(&it, 2, from: 5, now: at(40))
        let change = it.shrinkIfLagging(maxLag: .seconds(30), now: at(41))
        #expect(change?.members.map(\.id) == [1, 2])
        #expect(it.highWatermark == 0)
        #expect(it.stateChanged(state(partitionEpoch: 8, isr: [1, 2]), now: at(41)) == true)
        #expect(it.highWatermark == 5)
        #expect(it.pendingChange == nil)
    }

    @Test func `the leader proposes removing a lagging follower with a full disk immediately`() {
        var it = leader()
        #expect(it.followerDiskIsFull(3) == nil, "the follower's offset is still unknown")
        it.appended(upTo: 5, now: at(0))
        _ = fetch(&it, 2, from: 5)
        _ = fetch(&it, 3, from: 5)
        #expect(it.followerDiskIsFull(3) == nil, "the follower is caught up")
        it.appended(upTo: 6, now: at(0))
        #expect(it.followerDiskIsFull(3)?.members.map(\.id) == [1, 2])
        #expect(it.followerDiskIsFull(2) == nil, "another ISR change is in flight")
        _ = it.stateChanged(state(partitionEpoch: 8, isr: [1, 2]), now: at(1))
        #expect(
            it.followerDiskIsFull(2) == nil, "the ISR must not shrink below min.insync.replicas")
        #expect(it.followerDiskIsFull(3) == nil, "the follower has already left the ISR")
    }

    /// Builds a leader that has proposed removing replica 3, which has never fetched, from the ISR.
    private func shrinking() -> LeaderReplica {
        var it = leader()
        it.appended(upTo: 5, now: at(0))
        _ = it.acknowledgedBySelf(upTo: 5, now: at(0))
        _ = fetch(&it, 2, from: 5, now: at(40))
        _ = it.shrinkIfLagging(maxLag: .seconds(30), now: at(41))
        return it
    }

    /// The controller may have a higher `min.insync.replicas`, and would then keep the removed replica as an eligible
    /// leader.
    @Test
    func
        `the high watermark waits for a replica removed from the ISR until metadata shows the removal`()
    {
        var it = shrinking()
        let shrunk = state(partitionEpoch: 8, isr: [1, 2])
        #expect(it.stateChanged(shrunk, isResponse: true, now: at(41)) == false)
        #expect(it.inSyncReplicas == [1, 2])
        #expect(it.pendingRemovals == [3])
        #expect(it.stateChanged(state(partitionEpoch: 7), now: at(41)) == false)
        #expect(it.pendingRemovals == [3])
        #expect(it.minInSyncChanged(to: 3) == false)
        #expect(it.stateChanged(shrunk, now: at(41)) == false)
        #expect(it.pendingRemovals == [])
        #expect(it.highWatermark == 0)
        #expect(it.minInSyncChanged(to: 2) == true)
        #expect(it.highWatermark == 5)
    }

    @Test func `the high watermark advances as soon as the metadata confirms an ISR shrink`() {
        var it = shrinking()
        let shrunk = state(partitionEpoch: 8, isr: [1, 2])
        _ = it.stateChanged(shrunk, isResponse: true, now: at(41))
        #expect(it.stateChanged(shrunk, now: at(41)) == true)
        #expect(it.highWatermark == 5)
    }

    @Test func `the high watermark does not advance while the ISR is below min.insync.replicas`() {
        var it = leader(state(isr: [1]))
        it.appended(upTo: 5, now: at(0))
        #expect(it.acknowledgedBySelf(upTo: 5, now: at(0)) == false)
        #expect(!it.hasEnoughInSync)
        #expect(it.minInSyncChanged(to: 1) == true)
        #expect(it.highWatermark == 5)
    }

    @Test func `a fetch beyond the leader's log end offset does not count as progress`() {
        var it = leader(state(isr: [1, 2]))
        #expect(fetch(&it, 3, from: 99) == .recorded(highWatermarkMoved: false, change: nil))
        #expect(it.acknowledgedEnd(of: 3) == nil)
    }
}

@Suite("Leader ISR management")
struct LeaderISRTests {
    @Test func `a follower cannot join the ISR before it reaches the leader epoch's start offset`()
    {
        var it = leader(state(isr: [1, 2]), end: 9, highWatermark: 4)
        let early = it.followerFetched(3, brokerEpoch: 10, from: 8, isEligible: true, now: at(1))
        #expect(early == .recorded(highWatermarkMoved: false, change: nil))
        let reached = it.followerFetched(3, brokerEpoch: 10, from: 9, isEligible: true, now: at(1))
        guard case .recorded(_, .some) = reached else {
            Issue.record("expected an ISR expansion for the caught-up follower")
            return
        }
    }

    @Test func `a fenced broker cannot join the ISR, and a stale broker epoch is rejected`() {
        var it = leader(state(isr: [1, 2]))
        let fenced = it.followerFetched(3, brokerEpoch: 10, from: 0, isEligible: false, now: at(1))
        #expect(fenced == .recorded(highWatermarkMoved: false, change: nil))
        #expect(
            it.followerFetched(3, brokerEpoch: 9, from: 0, isEligible: true, now: at(1))
                == .staleBroker)
        #expect(
            it.followerFetched(8, brokerEpoch: 9, from: 0, isEligible: true, now: at(1))
                == .unknownReplica)
    }

    @Test
    func
        `a partition update with the same epoch changes the replicas but keeps a pending ISR change`()
    {
        var it = leader(state(isr: [1, 2]))
        _ = it.followerFetched(3, brokerEpoch: 10, from: 0, isEligible: true, now: at(1))
        #expect(it.pendingChange != nil)
        let moved = it.stateChanged(state(replicas: [1, 2, 3, 4], isr: [1, 2]), now: at(2))
        #expect(!moved)
        #expect(it.replicas == [1, 2, 3, 4])
        #expect(it.pendingChange != nil)
    }

    @Test func `the leader has at most one ISR change in flight`() {
        var it = leader(state(isr: [1]), minInSync: 1)
        _ = it.followerFetched(2, brokerEpoch: 10, from: 0, isEligible: true, now: at(1))
        #expect(it.pendingChange?.members.map(\.id) == [1, 2])
        let second = it.followerFetched(3, brokerEpoch: 10, from: 0, isEligible: true, now: at(1))
        #expect(second == .recorded(highWatermarkMoved: false, change: nil))
        #expect(it.shrinkIfLagging(maxLag: .seconds(1), now: at(60)) == nil)
    }

    @Test
    func
        `a leader that transfers leadership stays in the ISR until the controller confirms the change`()
    {
        var it = leader(end: 5)
        for id in [2, 3] as [BrokerID] {
            _ = it.followerFetched(id, brokerEpoch: 10, from: 5, isEligible: true, now: at(1))
        }
        #expect(it.highWatermark == 5)
        #expect(it.handOver(to: 1) == nil)
        #expect(it.handOver(to: 9) == nil)
        let change = it.handOver(to: 3)
        #expect(change?.members.map(\.id) == [3, 2])
        #expect(it.handOver(to: 2) == nil)
        // The controller may reject the change, so records that only the followers have synced are not committed.
        it.appended(upTo: 6, now: at(0))
        _ = it.followerFetched(2, brokerEpoch: 10, from: 6, isEligible: true, now: at(2))
        _ = it.followerFetched(3, brokerEpoch: 10, from: 6, isEligible: true, now: at(2))
        #expect(it.highWatermark == 5)
        if let change { it.changeFailed(change) }
        #expect(it.inSyncReplicas == [1, 2, 3])
        #expect(it.handOver(to: 2)?.members.map(\.id) == [2, 3])
    }

    @Test
    func `a caught-up follower that stops fetching stays in the ISR until new records arrive`() {
        var it = leader()
        _ = it.followerFetched(2, brokerEpoch: 10, from: 0, isEligible: true, now: at(1))
        _ = it.followerFetched(3, brokerEpoch: 10, from: 0, isEligible: true, now: at(1))
        #expect(it.shrinkIfLagging(maxLag: .seconds(30), now: at(100)) == nil)
        it.appended(upTo: 1, now: at(0))
        #expect(it.shrinkIfLagging(maxLag: .seconds(30), now: at(100))?.members.map(\.id) == [1])
    }

    @Test func `a recovering leader ignores stale partition state and does not expand the ISR`() {
        var it = leader(state(isr: [1], recovering: true), minInSync: 1)
        #expect(it.stateChanged(state(partitionEpoch: 6, isr: [1, 2]), now: at(1)) == false)
        #expect(it.inSyncReplicas == [1])
        _ = it.followerFetched(2, brokerEpoch: 10, from: 0, isEligible: true, now: at(1))
        #expect(it.pendingChange == nil)
        #expect(it.recoveryFinished()?.isRecovering == false)
    }
}

@Suite("FollowerReplica")
struct FollowerReplicaTests {
    private func follower(end: Offset, highWatermark: Offset = 0) -> FollowerReplica {
        FollowerReplica(
            state: state(leader: 2), logEnd: end, acknowledgedEnd: end, highWatermark: highWatermark
        )
    }

    @Test func `a follower's fetch offset advances only after the records are synced`() {
        var it = follower(end: 3)
        it.appended(upTo: 8)
        #expect(it.acknowledgedEnd == 3)
        it.acknowledged(upTo: 8)
        #expect(it.acknowledgedEnd == 8)
    }

    @Test func `a follower's high watermark is capped at its log end offset and does not decrease`()
    {
        var it = follower(end: 3)
        #expect(it.applyLeaderHighWatermark(5) == true)
        #expect(it.highWatermark == 3)
        #expect(it.applyLeaderHighWatermark(2) == false)
        #expect(it.highWatermark == 3)
    }

    @Test func `a diverged follower truncates to the last offset that may match the leader's log`()
    {
        let it = follower(end: 20)
        let same = it.truncationPoint(
            divergingEpoch: 2, leaderEnd: 12, ownEpoch: 2, ownEnd: 15)
        #expect(same == 12)
        let shorter = it.truncationPoint(
            divergingEpoch: 2, leaderEnd: 18, ownEpoch: 2, ownEnd: 15)
        #expect(shorter == 15)
        let older = it.truncationPoint(
            divergingEpoch: 2, leaderEnd: 12, ownEpoch: 1, ownEnd: 10)
        #expect(older == 10)
        let unknown = it.truncationPoint(
            divergingEpoch: .none, leaderEnd: 0, ownEpoch: .none, ownEnd: .none)
        #expect(unknown == 0)
    }

    @Test func `a truncation lowers a follower's log end offset, fetch offset and high watermark`()
    {
        var it = follower(end: 20, highWatermark: 9)
        it.truncated(to: 7)
        #expect(it.logEnd == 7)
        #expect(it.acknowledgedEnd == 7)
        #expect(it.highWatermark == 7)
        it.restarted(at: 100, acknowledgedEnd: 0)
        #expect(it.acknowledgedEnd == 0, "the new log start offset is not synced yet")
        it.acknowledged(upTo: 100)
        #expect(it.acknowledgedEnd == 100)
    }
}

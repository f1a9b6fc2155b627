import Model
import TestSupport
import Testing

@testable import Replication

@Suite("Replicas that missed removals")
struct LogCopyTests {
    /// One fetch of follower 3, and whether the leader must retain its tombstones afterwards.
    private typealias Fetch = (offset: Offset, isLogEmpty: Bool, second: Int64, isAwaited: Bool)

    private func check(_ fetches: [Fetch], highWatermark: Offset = 100) -> LeaderReplica {
        var it = leader(state(isr: [1, 2]), end: 100, highWatermark: highWatermark)
        it.appended(upTo: 110, now: at(0))
        for fetch in fetches {
            let now = at(fetch.second)
            _ = it.followerFetched(
                3, brokerEpoch: 10, from: fetch.offset, isEligible: false, now: now)
            it.trackCopy(of: 3, isLogEmpty: fetch.isLogEmpty, now: now)
            #expect(it.isAwaitingCopy(deleteRetention: .seconds(1), now: now) == fetch.isAwaited)
        }
        return it
    }

    @Test func `a leader retains tombstones from a copy's first fetch until the copy is complete`()
    {
        _ = check([(0, true, 1, true), (50, false, 500, true), (101, false, 1_000, false)])
    }

    @Test func `a copy is not complete at a high watermark below the start of the leader epoch`() {
        _ = check(
            [(0, true, 1, true), (60, false, 2, true), (101, false, 3, false)], highWatermark: 20)
    }

    @Test func `a leader does not retain tombstones for a follower that only lags`() {
        _ = check([(50, false, 1, false), (60, false, 2, false)])
    }

    @Test func `a leader stops waiting for a copy that does not advance`() {
        let it = check([(0, true, 0, true), (50, false, 1, true), (50, false, 602, false)])
        #expect(it.isAwaitingCopy(deleteRetention: .seconds(3_600), now: at(3_000)))
    }

    @Test func `a leader retains tombstones until a replacement has been read to its end`() {
        var it = leader(state(isr: [1, 2, 3]), end: 100, highWatermark: 100)
        it.replacementRead(by: 3, from: 0, upTo: 100, now: at(1))
        // The follower's own log has caught up, which does not end the replacement.
        _ = it.followerFetched(3, brokerEpoch: 10, from: 100, isEligible: true, now: at(2))
        it.trackCopy(of: 3, isLogEmpty: false, now: at(2))
        #expect(it.isAwaitingCopy(deleteRetention: .zero, now: at(600)))
        #expect(!it.isAwaitingCopy(deleteRetention: .hours(24), now: at(602)))
        it.replacementRead(by: 3, from: 100, upTo: 100, now: at(3))
        #expect(!it.isAwaitingCopy(deleteRetention: .zero, now: at(3)))
    }

    @Test func `a follower accepts a compacted range only during an uninterrupted copy`() {
        var it = FollowerReplica(state: state(), logEnd: 0, acknowledgedEnd: 0, highWatermark: 0)
        let steps: [(isLogEmpty: Bool, second: Int64, isComplete: Bool, isAccepted: Bool)] = [
            (false, 0, false, false), (true, 1, false, true), (false, 300, false, true),
            (false, 601, false, false), (false, 602, false, false), (true, 603, true, true),
            (false, 604, false, false),
        ]
        for step in steps {
            let isAccepted = it.continueCopy(
                isLogEmpty: step.isLogEmpty, deleteRetention: .seconds(1), now: at(step.second))
            #expect(isAccepted == step.isAccepted, "at second \(step.second)")
            it.appended(upTo: it.logEnd + 10)
            it.endCopyIfComplete(leaderHighWatermark: 0, lastEpoch: step.isComplete ? 3 : 2)
        }
    }

    @Test func `a follower outside the ISR may be elected only while the ISR is below its minimum`()
    {
        let cases: [(isr: [BrokerID], mayBeElected: Bool)] = [
            ([1, 2, 3], true), ([1, 2], false), ([1], true),
        ]
        for (isr, expected) in cases {
            #expect(leader(state(isr: isr)).mayBeElected(3) == expected)
        }
    }

    @Test func `a follower outside the ISR is not a preferred read replica`() {
        let it = check([(50, false, 1, false)])
        #expect(it.preferredReadReplica(holding: 8) { $0 == 3 } == nil)
    }
}

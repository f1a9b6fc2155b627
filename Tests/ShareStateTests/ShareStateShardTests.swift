import Configuration
import Coordination
import InternalRecords
import Model
import Testing

@testable import ShareState

@Suite("ShareStateShard requests")
struct ShareStateShardTests {
    @Test func `share state must be initialized before it can be read or written`() {
        let play = ShareStatePlay()
        #expect(play.read() == .refused(.invalidRequest))
        #expect(play.write(start: 0, "0-9:2x1") == .refused(.invalidRequest))
        #expect(play.delete() == .done)
        #expect(play.summary() == .state(StoredShareState()))
        #expect(play.log.isEmpty)
        #expect(play.initialize(epoch: 5, start: 10) == .done)
        #expect(play.shown() == "5/0 10+0 ")
        #expect(play.initialize(1) == .done)
        #expect(play.shown(1) == "0/0 -1+-1 ")
    }

    @Test
    func `share state requests with a negative partition, epoch or start offset are rejected`() {
        let play = ShareStatePlay()
        #expect(play.initialize(-1) == .refused(.invalidRequest))
        #expect(play.initialize(start: -2) == .refused(.invalidRequest))
        #expect(play.initialize(epoch: -1) == .refused(.invalidRequest))
        #expect(play.read(-1) == .refused(.invalidRequest))
        #expect(play.write(-1) == .refused(.invalidRequest))
        #expect(play.delete(-1) == .refused(.invalidRequest))
        #expect(play.summary(-1) == .refused(.invalidRequest))
        #expect(play.log.isEmpty)
    }

    @Test func `a start offset too close to Int64.max is rejected`() {
        let play = ShareStatePlay()
        let last = Int64.max - Int64(Int32.max)
        for start in [last + 1, .max] {
            #expect(play.initialize(start: start) == .refused(.invalidRequest))
        }
        #expect(play.initialize(start: last) == .done)
        #expect(play.write(start: .max, complete: 5) == .refused(.invalidRequest))
        #expect(play.shown() == "0/0 \(last)+0 ")
    }

    @Test func `share state reads and writes from an older leader epoch are fenced`() throws {
        let play = ShareStatePlay()
        play.initialize()
        let before = try #require(play.read(leader: 2))
        // The read returns the previous state and persists the new leader epoch.
        #expect(before == .state(StoredShareState()))
        #expect(play.kinds == "su")
        #expect(play.read(leader: 2) != nil)
        #expect(play.kinds == "su")
        #expect(play.read(leader: 1) == .refused(.fencedLeaderEpoch))
        #expect(play.write(leader: 1, start: 5) == .refused(.fencedLeaderEpoch))
        #expect(play.write(leader: 2, start: 5, complete: 3, "5-9:0x1 12-14:2x1") == .done)
        #expect(play.shown() == "0/2 5+3 5-9:0x1 12-14:2x1")
        #expect(play.write(leader: 3) == .done)
        #expect(play.write(leader: 2) == .refused(.fencedLeaderEpoch))
        let next = play.successor()
        #expect(next.write(leader: 2) == .refused(.fencedLeaderEpoch))
        #expect(next.shown() == play.shown())
    }

    @Test func `initializing with a higher state epoch resets the state and fences other epochs`() {
        let play = ShareStatePlay()
        play.initialize(epoch: 1)
        play.read(leader: 4)
        play.write(leader: 4, epoch: 1, start: 20, complete: 2, "22-23:2x1")
        #expect(play.initialize(epoch: 0, start: 0) == .refused(.fencedStateEpoch))
        #expect(play.initialize(epoch: 2, start: 7) == .done)
        #expect(play.shown() == "2/4 7+0 ")
        // A leader that read the state before the reset is fenced.
        #expect(play.write(leader: 4, epoch: 1, start: 30) == .refused(.fencedStateEpoch))
        // So is a leader with a higher state epoch, which it read for an earlier group with the same ID.
        #expect(play.write(leader: 4, epoch: 3, start: 30) == .refused(.fencedStateEpoch))
        let next = play.successor()
        #expect(next.shown() == "2/4 7+0 ")
        #expect(next.write(leader: 4, epoch: 1, start: 30) == .refused(.fencedStateEpoch))
        #expect(next.write(leader: 3, epoch: 2, start: 30) == .refused(.fencedLeaderEpoch))
    }

    @Test func `a repeated initialization keeps the share state unless it sets a start offset`() {
        let play = ShareStatePlay()
        play.initialize(epoch: 1)
        play.write(leader: 4, epoch: 1, start: 20, complete: 2, "22-23:2x1")
        #expect(play.initialize(epoch: 1) == .done)
        #expect(play.shown() == "1/4 20+2 22-23:2x1")
        #expect(play.initialize(epoch: 1, start: 7) == .done)
        #expect(play.shown() == "1/4 7+0 ")
    }

    /// This is Kafka's example of state that must not be lost: no member acknowledges the middle batch.
    @Test(arguments: [0, 1, 500]) func `state batches that later writes do not mention are kept`(
        _ updates: Int
    ) {
        var settings = ShareStateSettings()
        settings.updatesPerSnapshot = updates
        let play = ShareStatePlay(settings)
        play.initialize()
        play.write(start: 100, complete: 0, "100-109:0x1 110-119:0x2 120-129:0x0")
        play.write(complete: 10, "100-109:2x1")
        play.write(start: 110, complete: 10, "120-129:2x1")
        #expect(play.shown() == "0/0 110+10 110-119:0x2 120-129:2x1")
        #expect(play.successor().shown() == play.shown())
        #expect(play.kinds == [0: "ssss", 1: "susu", 500: "suuu"][updates])
    }

    @Test func `a retried write does not move the start offset backwards`() {
        let play = ShareStatePlay()
        play.initialize()
        play.write(start: 10, complete: 1, "12:2x1")
        play.write(start: 20, complete: 0)
        play.write(start: 10, complete: 1, "12:2x1")
        #expect(play.shown() == "0/0 20+0 ")
        #expect(play.successor().shown() == play.shown())
    }

    @Test func `deleted share state stays deleted after a coordinator failover`() {
        let play = ShareStatePlay()
        play.initialize(epoch: 3)
        play.write(epoch: 3, start: 10)
        #expect(play.delete() == .done)
        #expect(play.kinds == "su-")
        #expect(play.shown() == nil)
        #expect(play.successor().shown() == nil)
        // The old state epoch is gone, so a lower one is not fenced.
        #expect(play.initialize(epoch: 0) == .done)
    }

    @Test func `a write that exceeds the state batch limit is rejected`() {
        let play = ShareStatePlay()
        play.initialize()
        let many = (0...ShareStateShard.batchesMax).compactMap { number in
            StoredBatch(
                first: Offset(Int64(2 * number)), last: Offset(Int64(2 * number)),
                deliveryState: 2, deliveryCount: 1)
        }
        #expect(play.write(0, all: many) == .refused(.invalidRequest))
        #expect(play.shown() == "0/0 -1+-1 ")
    }
}

@Suite("Share state log")
struct ShareStateLogTests {
    private let day = Duration.hours(24)

    @Test func `the share state log is pruned below the oldest snapshot that is still needed`() {
        let play = ShareStatePlay()
        play.initialize(0)
        play.initialize(1)
        play.pass(.minutes(5))
        #expect(play.prunedBelow == nil)
        play.initialize(0, epoch: 1)
        play.write(1, start: 5)
        play.pass(.minutes(5))
        #expect(play.prunedBelow == Offset(1))
        play.initialize(1, epoch: 1)
        play.pass(.minutes(5))
        #expect(play.prunedBelow == Offset(2))
        let next = play.successor()
        #expect(next.shown(0) == play.shown(0))
        #expect(next.shown(1) == play.shown(1))
        play.delete(0)
        play.delete(1)
        play.pass(.minutes(5))
        #expect(play.prunedBelow == play.end)
    }

    @Test func `cold share partitions are snapshotted only when they block log pruning`() {
        var settings = ShareStateSettings()
        settings.updatesPerSnapshot = 10
        let play = ShareStatePlay(settings)
        for partition in 0..<3 as Range<Int32> { play.initialize(partition) }
        play.pass(day)
        #expect(play.end == Offset(3))
        for offset in 0..<40 as Range<Int64> { play.write(2, start: offset) }
        play.pass(day)
        // Only the latest snapshot of each partition remains.
        #expect(play.prunedBelow == play.end - 3)
        let end = play.end
        play.pass(day)
        #expect(play.end == end)
        #expect(play.successor().shown(2) == "0/0 39+-1 ")
    }

    @Test func `the state of deleted partitions is removed, even if deleted during a failover`() {
        let play = ShareStatePlay()
        for partition in 0..<250 as Range<Int32> { play.initialize(partition) }
        play.gone = Set((0..<240 as Range<Int32>).map { ShareStatePlay.key($0).partition })
        let next = play.successor()
        next.pass(.seconds(1))
        #expect(next.shard.count == 10)
        #expect(next.successor().shard.count == 10)
        play.shard.partitionsDeleted(now: play.now)
        play.pass(.seconds(1))
        #expect(play.shard.count == 10)
    }

    @Test func `an update record is loaded even if its snapshot is missing`() throws {
        let play = ShareStatePlay()
        play.initialize(epoch: 2)
        play.write(epoch: 2, start: 10, "12:2x1")
        var shard = ShareStateShard(settings: ShareStateSettings())
        shard.load(try #require(play.log.last).record, at: Offset(1))
        #expect(shard.state(of: ShareStatePlay.key())?.startOffset == Offset(10))
    }

    @Test func `share state is logged as Kafka's snapshot, update and tombstone records`() throws {
        let play = ShareStatePlay()
        play.initialize(epoch: 1, start: 3)
        play.write(epoch: 1, start: 4, complete: 2, "6-7:2x1")
        play.delete()
        for (_, record) in play.log {
            let (key, value) = try record.framed()
            #expect(try ShareStateRecord(key: key, value: value) == record)
        }
        guard case .snapshot(let whole) = play.log[0].record.content,
            case .update(let change) = play.log[1].record.content
        else {
            Issue.record("the first record must be a snapshot")
            return
        }
        #expect(whole.startOffset == 3 && whole.stateEpoch == 1 && whole.snapshotEpoch == 0)
        #expect(change.startOffset == 4 && change.snapshotEpoch == 0)
        #expect(change.stateBatches.map(\.lastOffset) == [7])
        #expect(play.log[2].record.content == .tombstone)
    }
}

@Suite("ShareStateKey")
struct ShareStateKeyTests {
    @Test func `a share partition key round-trips through text, even with colons in the group ID`()
    {
        for group in ["g", "a:b", ":", "a b"] {
            let key = ShareStatePlay.key(3, Identifier(group))
            #expect(ShareStateKey(Identifier(key.description)) == key)
        }
        #expect(ShareStatePlay.key(3).description == "g:AAAAAAAAAAcAAAAAAAAABw:3")
    }

    @Test(arguments: [
        "", "g", "g:3", "g:x:3", "g:AAAAAAAAAAcAAAAAAAAABw:x", ":AAAAAAAAAAcAAAAAAAAABw:3",
        " :AAAAAAAAAAcAAAAAAAAABw:3", "g:AAAAAAAAAAcAAAAAAAAABw:",
    ])
    func `is nothing else`(_ text: Identifier) { #expect(ShareStateKey(text) == nil) }
}

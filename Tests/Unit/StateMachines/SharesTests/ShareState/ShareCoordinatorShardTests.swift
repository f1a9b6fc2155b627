import Configuration
import InternalRecords
import Model
import TestSupport
import Testing

@testable import Shares

@Suite("Share coordinator requests")
struct ShareCoordinatorShardTests {
    @Test func `share state must be initialized before it can be read or written`() {
        let fixture = ShareCoordinatorFixture()
        #expect(fixture.read() == .rejected(.invalidRequest))
        #expect(fixture.write(start: 0, "0-9:2x1") == .rejected(.invalidRequest))
        #expect(fixture.delete() == .done)
        #expect(fixture.summary() == .state(StoredShareState()))
        #expect(fixture.log.isEmpty)
        #expect(fixture.initialize(epoch: 5, start: 10) == .done)
        #expect(fixture.formattedState() == "5/0 10+0 ")
        #expect(fixture.initialize(1) == .done)
        #expect(fixture.formattedState(1) == "0/0 -1+-1 ")
    }

    @Test
    func `share state requests with a negative partition or epoch are rejected`() {
        let fixture = ShareCoordinatorFixture()
        #expect(fixture.initialize(-1) == .rejected(.invalidRequest))
        #expect(fixture.initialize(epoch: -1) == .rejected(.invalidRequest))
        #expect(fixture.read(-1) == .rejected(.invalidRequest))
        #expect(fixture.write(-1) == .rejected(.invalidRequest))
        #expect(fixture.delete(-1) == .rejected(.invalidRequest))
        #expect(fixture.summary(-1) == .rejected(.invalidRequest))
        #expect(fixture.log.isEmpty)
    }

    @Test func `the share coordinator stores a start offset of Int64.max`() {
        let fixture = ShareCoordinatorFixture()
        #expect(fixture.initialize(start: .max) == .done)
        #expect(fixture.formattedState() == "0/0 \(Int64.max)+0 ")
        #expect(fixture.write(start: .max, complete: 5, "0-9:2x1") == .done)
        #expect(fixture.failOver().formattedState() == "0/0 \(Int64.max)+5 ")
    }

    @Test
    func `a truncation discards the share state of removed records and fences earlier leaders`() {
        let fixture = ShareCoordinatorFixture()
        fixture.initialize()
        fixture.write(start: 5, complete: 3, "5-9:0x1 12-14:2x1")
        var states: [String?] = []
        for end: Int64 in [20, 13, 2, 2] {
            fixture.truncate(at: end, leader: 7)
            states.append(fixture.failOver().formattedState())
        }
        let expected = [
            "0/7 5+3 5-9:0x1 12-14:2x1", "0/7 5+1 5-9:0x1 12:2x1", "0/7 2+0 ", "0/7 2+0 ",
        ]
        #expect(states == expected)
        #expect(fixture.kinds == "susss")
        #expect(fixture.write(leader: 6, start: 15) == .rejected(.fencedLeaderEpoch))
    }

    @Test func `share state reads and writes from an older leader epoch are fenced`() throws {
        let fixture = ShareCoordinatorFixture()
        fixture.initialize()
        let before = try #require(fixture.read(leader: 2))
        // The read returns the previous state and persists the new leader epoch.
        #expect(before == .state(StoredShareState()))
        #expect(fixture.kinds == "su")
        #expect(fixture.read(leader: 2) != nil)
        #expect(fixture.kinds == "su")
        #expect(fixture.read(leader: 1) == .rejected(.fencedLeaderEpoch))
        #expect(fixture.write(leader: 1, start: 5) == .rejected(.fencedLeaderEpoch))
        #expect(fixture.write(leader: 2, start: 5, complete: 3, "5-9:0x1 12-14:2x1") == .done)
        #expect(fixture.formattedState() == "0/2 5+3 5-9:0x1 12-14:2x1")
        #expect(fixture.write(leader: 3) == .done)
        #expect(fixture.write(leader: 2) == .rejected(.fencedLeaderEpoch))
        let next = fixture.failOver()
        #expect(next.write(leader: 2) == .rejected(.fencedLeaderEpoch))
        #expect(next.formattedState() == fixture.formattedState())
    }

    @Test
    func `initializing share state with a higher state epoch resets it and fences other epochs`() {
        let fixture = ShareCoordinatorFixture()
        fixture.initialize(epoch: 1)
        fixture.read(leader: 4)
        fixture.write(leader: 4, epoch: 1, start: 20, complete: 2, "22-23:2x1")
        #expect(fixture.initialize(epoch: 0, start: 0) == .rejected(.fencedStateEpoch))
        #expect(fixture.initialize(epoch: 2, start: 7) == .done)
        #expect(fixture.formattedState() == "2/4 7+0 ")
        // A leader that read the state before the reset is fenced.
        #expect(fixture.write(leader: 4, epoch: 1, start: 30) == .rejected(.fencedStateEpoch))
        // So is a leader with a higher state epoch, which it read for an earlier group with the same ID.
        #expect(fixture.write(leader: 4, epoch: 3, start: 30) == .rejected(.fencedStateEpoch))
        let next = fixture.failOver()
        #expect(next.formattedState() == "2/4 7+0 ")
        #expect(next.write(leader: 4, epoch: 1, start: 30) == .rejected(.fencedStateEpoch))
        #expect(next.write(leader: 3, epoch: 2, start: 30) == .rejected(.fencedLeaderEpoch))
    }

    @Test func `a repeated initialization keeps the share state unless it sets a start offset`() {
        let fixture = ShareCoordinatorFixture()
        fixture.initialize(epoch: 1)
        fixture.write(leader: 4, epoch: 1, start: 20, complete: 2, "22-23:2x1")
        #expect(fixture.initialize(epoch: 1) == .done)
        #expect(fixture.formattedState() == "1/4 20+2 22-23:2x1")
        #expect(fixture.initialize(epoch: 1, start: 7) == .done)
        #expect(fixture.formattedState() == "1/4 7+0 ")
    }

    /// The scenario comes from Kafka: no member acknowledges the middle batch, and its state must survive later writes.
    @Test(arguments: [0, 1, 500])
    func `a share state write keeps the stored batches for offsets outside its range`(
        _ updates: Int
    ) {
        var settings = ShareStateSettings()
        settings.updatesPerSnapshot = updates
        let fixture = ShareCoordinatorFixture(settings)
        fixture.initialize()
        fixture.write(start: 100, complete: 0, "100-109:0x1 110-119:0x2 120-129:0x0")
        fixture.write(complete: 10, "100-109:2x1")
        fixture.write(start: 110, complete: 10, "120-129:2x1")
        #expect(fixture.formattedState() == "0/0 110+10 110-119:0x2 120-129:2x1")
        #expect(fixture.failOver().formattedState() == fixture.formattedState())
        #expect(fixture.kinds == [0: "ssss", 1: "susu", 500: "suuu"][updates])
    }

    @Test func `a retried share state write does not move the start offset backwards`() {
        let fixture = ShareCoordinatorFixture()
        fixture.initialize()
        fixture.write(start: 10, complete: 1, "12:2x1")
        fixture.write(start: 20, complete: 0)
        fixture.write(start: 10, complete: 1, "12:2x1")
        #expect(fixture.formattedState() == "0/0 20+0 ")
        #expect(fixture.failOver().formattedState() == fixture.formattedState())
    }

    @Test func `deleted share state stays deleted after a coordinator failover`() {
        let fixture = ShareCoordinatorFixture()
        fixture.initialize(epoch: 3)
        fixture.write(epoch: 3, start: 10)
        #expect(fixture.delete() == .done)
        #expect(fixture.kinds == "su-")
        #expect(fixture.formattedState() == nil)
        #expect(fixture.failOver().formattedState() == nil)
        // The old state epoch is gone, so a lower one is not fenced.
        #expect(fixture.initialize(epoch: 0) == .done)
    }

    @Test func `a share state write that exceeds the maximum number of state batches is rejected`()
    {
        let fixture = ShareCoordinatorFixture()
        fixture.initialize()
        let many = (0...ShareCoordinatorShard.batchesMax).compactMap { number in
            PersisterStateBatch(
                first: Offset(Int64(2 * number)), last: Offset(Int64(2 * number)),
                deliveryState: 2, deliveryCount: 1)
        }
        #expect(fixture.write(0, all: many) == .rejected(.invalidRequest))
        #expect(fixture.formattedState() == "0/0 -1+-1 ")
    }
}

@Suite("Share state log")
struct ShareStateLogTests {
    private let day = Duration.hours(24)

    @Test func `the share state log is pruned below the oldest snapshot that is still needed`() {
        let fixture = ShareCoordinatorFixture()
        fixture.initialize(0)
        fixture.initialize(1)
        fixture.advanceTime(.minutes(5))
        #expect(fixture.prunedBelow == nil)
        fixture.initialize(0, epoch: 1)
        fixture.write(1, start: 5)
        fixture.advanceTime(.minutes(5))
        #expect(fixture.prunedBelow == Offset(1))
        fixture.initialize(1, epoch: 1)
        fixture.advanceTime(.minutes(5))
        #expect(fixture.prunedBelow == Offset(2))
        let next = fixture.failOver()
        #expect(next.formattedState(0) == fixture.formattedState(0))
        #expect(next.formattedState(1) == fixture.formattedState(1))
        fixture.delete(0)
        fixture.delete(1)
        fixture.advanceTime(.minutes(5))
        #expect(fixture.prunedBelow == fixture.end)
    }

    @Test
    func
        `idle share partitions are snapshotted only when they block pruning of the share state log`()
    {
        var settings = ShareStateSettings()
        settings.updatesPerSnapshot = 10
        let fixture = ShareCoordinatorFixture(settings)
        for partition in 0..<3 as Range<Int32> { fixture.initialize(partition) }
        fixture.advanceTime(day)
        #expect(fixture.end == Offset(3))
        for offset in 0..<40 as Range<Int64> { fixture.write(2, start: offset) }
        fixture.advanceTime(day)
        // Only the latest snapshot of each partition remains.
        #expect(fixture.prunedBelow == fixture.end - 3)
        let end = fixture.end
        fixture.advanceTime(day)
        #expect(fixture.end == end)
        #expect(fixture.failOver().formattedState(2) == "0/0 39+-1 ")
    }

    @Test
    func
        `the share state of a deleted partition is removed, even if it was deleted during a failover`()
    {
        let fixture = ShareCoordinatorFixture()
        for partition in 0..<250 as Range<Int32> { fixture.initialize(partition) }
        fixture.deletedPartitions = Set(
            (0..<240 as Range<Int32>).map { ShareCoordinatorFixture.key($0).partition })
        let next = fixture.failOver()
        next.advanceTime(.seconds(1))
        #expect(next.shard.count == 10)
        #expect(next.failOver().shard.count == 10)
        fixture.shard.partitionsDeleted(now: fixture.now)
        fixture.advanceTime(.seconds(1))
        #expect(fixture.shard.count == 10)
    }

    @Test
    func `the share coordinator loads a ShareUpdate record even if its ShareSnapshot is missing`()
        throws
    {
        let fixture = ShareCoordinatorFixture()
        fixture.initialize(epoch: 2)
        fixture.write(epoch: 2, start: 10, "12:2x1")
        var shard = ShareCoordinatorShard(settings: ShareStateSettings())
        shard.load(try #require(fixture.log.last).record, at: Offset(1))
        #expect(shard.state(of: ShareCoordinatorFixture.key())?.startOffset == Offset(10))
    }

    @Test func `share state is logged as Kafka's snapshot, update and tombstone records`() throws {
        let fixture = ShareCoordinatorFixture()
        fixture.initialize(epoch: 1, start: 3)
        fixture.write(epoch: 1, start: 4, complete: 2, "6-7:2x1")
        fixture.delete()
        for (_, record) in fixture.log {
            let (key, value) = try record.framed()
            #expect(try ShareStateRecord(key: key, value: value) == record)
        }
        guard case .snapshot(let whole) = fixture.log[0].record.content,
            case .update(let change) = fixture.log[1].record.content
        else {
            Issue.record("the first record must be a snapshot")
            return
        }
        #expect(whole.startOffset == 3 && whole.stateEpoch == 1 && whole.snapshotEpoch == 0)
        #expect(change.startOffset == 4 && change.snapshotEpoch == 0)
        #expect(change.stateBatches.map(\.lastOffset) == [7])
        #expect(fixture.log[2].record.content == .tombstone)
    }
}

@Suite("ShareStateKey")
struct ShareStateKeyTests {
    @Test func `a share partition key round-trips through text, even with colons in the group ID`()
    {
        for group in ["g", "a:b", ":", "a b"] {
            let key = ShareCoordinatorFixture.key(3, Identifier(group))
            #expect(ShareStateKey(Identifier(key.description)) == key)
        }
        #expect(ShareCoordinatorFixture.key(3).description == "g:AAAAAAAAAAcAAAAAAAAABw:3")
    }

    @Test(arguments: [
        "", "g", "g:3", "g:x:3", "g:AAAAAAAAAAcAAAAAAAAABw:x", ":AAAAAAAAAAcAAAAAAAAABw:3",
        " :AAAAAAAAAAcAAAAAAAAABw:3", "g:AAAAAAAAAAcAAAAAAAAABw:",
    ])
    func `a malformed share partition key parses to nil`(_ text: Identifier) {
        #expect(ShareStateKey(text) == nil)
    }
}

import Model
import Testing

@testable import Groups

extension GroupCoordinatorFixture {
    fileprivate var waits: [CoordinatorWait.Kind] {
        shard.coordinatorWaits(now: now, time: time).map(\.kind)
    }
}

@Suite("Rebalances that wait for the coordinator")
struct CoordinatorWaitTests {
    @Test func `a classic group waits for the coordinator during the initial rebalance delay`() {
        let fixture = GroupCoordinatorFixture()
        _ = fixture.join(requiresKnownMemberID: false)
        #expect(fixture.waits == [.classic])
        fixture.advanceTime(.seconds(7))
        #expect(fixture.waits == [])
    }

    @Test func `a classic group that waits for a member does not wait for the coordinator`() {
        let fixture = GroupCoordinatorFixture()
        _ = fixture.makeStableGroup()
        let ticket = fixture.join(requiresKnownMemberID: false)
        #expect(fixture.joined(ticket) == nil)
        #expect(fixture.waits == [])
    }

    @Test func `consumer and share groups wait for the coordinator during the assignment interval`()
        throws
    {
        let image = try GroupCoordinatorFixture.image([("t", 6)])
        let fixture = GroupCoordinatorFixture(GroupSettings(), image: image)
        var consumers = [FakeConsumer(id: "1"), FakeConsumer(id: "2")]
        for index in consumers.indices { fixture.sendHeartbeat(&consumers[index]) }
        _ = fixture.shareConsumer("1")
        var second = FakeShareConsumer(id: "2")
        fixture.sendHeartbeat(&second)
        #expect(fixture.waits == [.consumer, .share])
        // The first consumer has not revoked its partitions yet, but that wait is not the coordinator's fault.
        fixture.advanceTime(.seconds(1))
        #expect(fixture.waits == [])
    }

    @Test func `a streams group waits for the coordinator during the initial rebalance delay`()
        throws
    {
        let image = try GroupCoordinatorFixture.image([("t", 2), ("r", 2), ("c", 2)])
        let fixture = GroupCoordinatorFixture(GroupSettings(), image: image)
        var thread = FakeStreamsThread("one")
        fixture.sendHeartbeat(&thread)
        #expect(fixture.waits == [.streams])
        fixture.advanceTime(.seconds(4))
        #expect(fixture.waits == [])
    }
}

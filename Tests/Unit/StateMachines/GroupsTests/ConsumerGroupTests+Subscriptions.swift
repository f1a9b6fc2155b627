import Model
import Testing

@testable import Groups

extension ConsumerGroupTests {
    @Test func `a consumer that joins with an empty subscription does not bump the group epoch`()
        throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&one) {
            $0.topics = nil
            $0.pattern = ""
        }
        #expect((one.error, one.epoch) == (.none, 1))
        fixture.perform(
            fixture.shard.metadataChanged(
                fixture.shard.image, topics: nil, now: fixture.now, time: fixture.time))
        var two = FakeConsumer(id: "two")
        fixture.sendHeartbeat(&two) { $0.topics = [] }
        #expect((two.error, two.epoch) == (.none, 1))
        #expect(fixture.failOver().shard.describeConsumer("g")?.members.count == 2)
    }

    @Test func `an unresolved regex bumps the group epoch only if it replaces matched topics`()
        throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one) { $0.pattern = "u.*" }
        #expect(fixture.shard.describeConsumer("g")?.epoch == 2)
        fixture.perform(
            fixture.shard.applyResolvedRegexes(
                "g", [("u.*", ["u"])], version: 1, now: fixture.now, time: fixture.time))
        #expect(fixture.shard.describeConsumer("g")?.epoch == 3)
        fixture.sendHeartbeat(&one) { $0.pattern = "v.*" }
        #expect(fixture.shard.describeConsumer("g")?.epoch == 4)
    }

    @Test func `a consumer that rejoins with another instance ID keeps its partitions`() throws {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one", instance: "old")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one) { $0.epoch = -2 }
        var renamed = FakeConsumer(id: "one", instance: "new")
        fixture.sendHeartbeat(&renamed)
        #expect(renamed.owned.count == 6)
        var other = FakeConsumer(id: "other", instance: "old")
        fixture.sendHeartbeat(&other)
        #expect(other.error == .none)
    }
}

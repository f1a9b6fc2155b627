import Model
import Testing

@testable import Groups

@Suite("The steps of a rebalance in consumer and streams groups")
struct GroupRebalanceStepTests {
    private func fixture() throws -> GroupCoordinatorFixture {
        GroupCoordinatorFixture(
            GroupCoordinatorFixture.streamsSettingsWithoutDelay,
            image: try GroupCoordinatorFixture.image([("t", 6)]))
    }

    @Test
    func `a consumer that skips epochs is not fenced when the response to its revocation is lost`()
        throws
    {
        let fixture = try fixture()
        var members = ["one", "two", "three"].map { FakeConsumer(id: $0) }
        fixture.sendHeartbeat(&members[0])
        fixture.sendHeartbeat(&members[1])
        fixture.sendHeartbeat(&members[2])
        fixture.sendHeartbeat(&members[0])
        #expect(members[0].epoch == 2 && members[0].owned.count == 2)
        var withoutResponse = members[0]
        fixture.sendHeartbeat(&members[0])
        #expect(members[0].epoch == 4)
        fixture.sendHeartbeat(&withoutResponse)
        #expect(withoutResponse.error == .none)
        #expect(withoutResponse.epoch == 4)
    }

    @Test
    func
        `a streams member that skips epochs is not fenced when the response to its revocation is lost`()
        throws
    {
        let fixture = try fixture()
        var members = [
            FakeStreamsThread("one"), FakeStreamsThread("two"), FakeStreamsThread("three"),
        ]
        fixture.sendHeartbeat(&members[0])
        fixture.sendHeartbeat(&members[1])
        fixture.sendHeartbeat(&members[2])
        fixture.sendHeartbeat(&members[0])
        #expect(members[0].epoch == 2 && members[0].owned.active.count == 2)
        var withoutResponse = members[0]
        fixture.sendHeartbeat(&members[0])
        #expect(members[0].epoch == 4)
        fixture.sendHeartbeat(&withoutResponse)
        #expect(withoutResponse.error == .none)
        #expect(withoutResponse.epoch == 4)
    }

    @Test
    func `a consumer regains a revoked partition with the heartbeat that confirms the revocation`()
        throws
    {
        let fixture = try fixture()
        var (one, two) = (FakeConsumer(id: "one"), FakeConsumer(id: "two"))
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 3)
        fixture.sendHeartbeat(&two) { $0.epoch = MemberEpoch.leave }
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 6)
    }

    @Test
    func `a streams member that rejoins before any other heartbeat receives its tasks at once`()
        throws
    {
        let fixture = try fixture()
        var (one, two) = (FakeStreamsThread("one"), FakeStreamsThread("two"))
        for _ in 0..<4 {
            fixture.sendHeartbeat(&one)
            fixture.sendHeartbeat(&two)
        }
        fixture.sendHeartbeat(&two) { $0.epoch = MemberEpoch.leave }
        #expect(fixture.shard.describeStreams("a")?.state == "Assigning")
        var again = FakeStreamsThread("two")
        fixture.sendHeartbeat(&again)
        #expect(again.owned == two.owned)
    }

    @Test func `the range assignor places static members before dynamic members`() {
        let topic = AssignableTopic(
            id: TopicID(UUID(high: 1, low: 1)), name: "t", partitionCount: 3, racks: [])
        let members = [("a", nil), ("b", "z")].map { (id: Identifier, instance: Identifier?) in
            AssignableMember(
                id: id, instanceID: instance, rack: nil, topics: [topic.id], current: PartitionSet()
            )
        }
        let result = ConsumerAssignor.range.assign(members, [topic])
        #expect(result["b"] == PartitionSet([(topic.id, [0, 1])]))
    }
}

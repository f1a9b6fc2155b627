import ClientCore
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("A group member whose topic is recreated")
struct RecreatedTopicGroupTests {
    static let t0 = TopicPartition("t", 0)

    /// Returns a member of a consumer group that owns `t-0` and has a fetch request for offset 50 in flight.
    func makeHarness() throws -> ClientTestHarness {
        var harness = ClientTestHarness.group(
            topics: ["t": [1]],
            { group in
                group.groupProtocol = .consumer
                group.commitsAutomatically = false
            }, consumer: { $0.offsetReset = .latest })
        try harness.core.subscribe(.topics(["t"]), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [0])
        try harness.respondToConsumerGroupHeartbeat(epoch: 1)
        try harness.respondToOffsetFetch(49)
        try harness.respondToFetch([ClientTestHarness.batch(at: 49, ["old"])])
        _ = try harness.poll()
        _ = try harness.poll()
        return harness
    }

    func commitOffset50(_ harness: inout ClientTestHarness) throws {
        harness.core.commit(
            [Self.t0: CommittedOffset(50)], operationID: 1, within: .seconds(30), now: harness.now)
        try harness.run()
    }

    @Test func `a commit identifies its topic by ID`() throws {
        var harness = try makeHarness()
        try commitOffset50(&harness)
        let (item, request) = try harness.takeRequest(OffsetCommitRequest.self)
        #expect(item.header.requestApiVersion == 10)
        #expect(request.topics.map(\.topicID) == [harness.cluster.id(of: "t")])
    }

    @Test func `a commit for the deleted topic fails instead of being retried for the new topic`()
        throws
    {
        var harness = try makeHarness()
        try commitOffset50(&harness)
        harness.cluster.topics["t"] = nil
        try harness.respondToOffsetCommit(.unknownTopicId)
        try harness.advanceTime(by: .seconds(1))
        // The first retry leaves before the metadata has shown that the topic is missing.
        try harness.respondToOffsetCommit(.unknownTopicId)
        try harness.advanceTime(by: .seconds(1))
        #expect(!harness.hasPendingRequest(.offsetCommit) && harness.commits[1] == nil)
        harness.cluster.topics["t"] = [1]
        harness.cluster.recreationCount += 1
        try harness.advanceTime(by: .seconds(2))
        let message = "topic 't' was deleted and created again"
        #expect(harness.commits[1] == .some(.rejected(.unknownTopicId, message: message)))
        #expect(!harness.hasPendingRequest(.offsetCommit))
    }

    @Test func `a topic that is recreated between two assignments is read from its beginning`()
        throws
    {
        var harness = try makeHarness()
        let formerID = TopicID(harness.cluster.id(of: "t"))
        try harness.advanceTime(by: .milliseconds(5_100))
        try harness.respondToConsumerGroupHeartbeat(epoch: 2, assigned: [])
        #expect(harness.core.assignment.isEmpty)
        harness.cluster.recreationCount += 1
        try harness.respondToConsumerGroupHeartbeat(epoch: 3, assigned: [0])
        try harness.advanceTime(by: .seconds(1))
        try harness.respondToConsumerGroupHeartbeat(epoch: 3)
        try harness.respondToOffsetFetch(-1)
        let newID = TopicID(harness.cluster.id(of: "t"))
        #expect(
            harness.core.takeNotices() == [
                .topicRecreated(Self.t0, formerID: formerID, newID: newID)
            ])
        try harness.run()
        let (_, lookup) = try harness.takeRequest(ListOffsetsRequest.self)
        #expect(lookup.topics[0].partitions[0].timestamp == -2)
    }
}

import Bytes
import ClientCore
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Consumer notices")
struct ConsumerNoticeTests {
    static let t0 = TopicPartition("t", 0)

    /// Returns a consumer that has a fetch request for `start` in flight.
    func makeHarness(at start: StartPosition = .offset(50), reset: OffsetReset = .latest) throws
        -> ClientTestHarness
    {
        var configuration = ConsumerConfiguration()
        configuration.offsetReset = reset
        var cluster = ClientTestHarness.Cluster()
        cluster.topics["t"] = [1]
        var harness = ClientTestHarness(cluster, consumer: configuration)
        harness.core.assign([(Self.t0, start)])
        try harness.run()
        return harness
    }

    /// Gives the topic a new ID and fails the pending fetch, as a broker does. Returns the expected notice.
    @discardableResult
    func recreateTopic(_ harness: inout ClientTestHarness) throws -> ConsumerNotice {
        let formerID = TopicID(harness.cluster.id(of: "t"))
        harness.cluster.recreationCount += 1
        try harness.respondToFetch([], error: .unknownTopicId)
        try harness.advanceTime(by: .milliseconds(300))
        return .topicRecreated(
            Self.t0, formerID: formerID, newID: TopicID(harness.cluster.id(of: "t")))
    }

    @Test func `a recreated topic is reported and read from its beginning despite a stale seek`()
        throws
    {
        var harness = try makeHarness()
        try harness.respondToFetch([ClientTestHarness.batch(at: 50, ["old"])])
        let notice = try recreateTopic(&harness)
        _ = harness.core.seek(Self.t0, to: .offset(50))
        try harness.run()
        #expect(harness.pendingRequests.isEmpty)
        #expect(harness.core.takeNotices() == [notice])
        #expect(try harness.core.take().isEmpty)
        try harness.run()
        let lookup: ListOffsetsRequest = try harness.pendingRequests[0].request()
        #expect(lookup.topics[0].partitions[0].timestamp == -2)
        try harness.respondToListOffsets(0)
        try harness.respondToFetch([ClientTestHarness.batch(at: 0, ["new"])])
        #expect(try harness.core.take().map(\.topicID) == [TopicID(harness.cluster.id(of: "t"))])
    }

    @Test func `a recreated topic fails polls until a seek if auto.offset.reset is none`() throws {
        var harness = try makeHarness(reset: .none)
        try recreateTopic(&harness)
        for _ in 0..<2 {
            #expect(throws: ClientError.topicRecreated(Self.t0)) { try harness.core.take() }
            try harness.advanceTime(by: .seconds(2))
        }
        _ = harness.core.seek(Self.t0, to: .offset(0))
        try harness.run()
        try harness.respondToFetch([ClientTestHarness.batch(at: 0, ["new"])])
        #expect(try harness.core.take().map(\.nextOffset) == [1])
    }

    @Test func `an offset that was stored with another topic ID is never fetched`() throws {
        let storedID = TopicID(UUID(high: 5, low: 5))
        var harness = try makeHarness(at: .offsetInTopic(50, storedID))
        let newID = TopicID(harness.cluster.id(of: "t"))
        #expect(harness.pendingRequests.isEmpty)
        #expect(
            harness.core.takeNotices() == [
                .topicRecreated(Self.t0, formerID: storedID, newID: newID)
            ])
    }

    @Test func `stale metadata with the former topic ID is not a second recreation`() throws {
        var harness = try makeHarness()
        try recreateTopic(&harness)
        _ = harness.core.takeNotices()
        try harness.run()
        try harness.respondToListOffsets(0)
        harness.cluster.recreationCount = 0
        try harness.respondToFetch([], error: .unknownTopicId)
        try harness.advanceTime(by: .seconds(1))
        #expect(harness.core.takeNotices() == [] && harness.pendingRequests.isEmpty)
        harness.cluster.recreationCount = 1
        try harness.advanceTime(by: .seconds(1))
        #expect(harness.core.takeNotices() == [] && harness.hasPendingRequest(.fetch))
    }

    @Test func `a missing topic counts as deleted after five seconds and until it returns`() throws
    {
        var harness = try makeHarness()
        harness.cluster.topics["t"] = nil
        try harness.respondToFetch([], error: .unknownTopicId)
        try harness.advanceTime(by: .seconds(3))
        #expect(harness.core.takeNotices() == [] && !harness.core.isDeleted("t"))
        try harness.advanceTime(by: .seconds(5))
        #expect(
            harness.core.takeNotices() == [.topicDeleted(Self.t0)] && harness.core.isDeleted("t"))
        harness.cluster.topics["t"] = [1]
        try harness.advanceTime(by: .seconds(1))
        #expect(!harness.core.isDeleted("t") && harness.core.position(of: Self.t0) == 50)
    }

    @Test func `records that retention deleted before the consumer read them are reported`() throws
    {
        var harness = try makeHarness(reset: .earliest)
        try harness.respondToFetch([], error: .offsetOutOfRange)
        try harness.respondToListOffsets(70)
        #expect(harness.core.takeNotices() == [.recordsLost(Self.t0, expected: 50, actual: 70)])
    }

    @Test func `a truncation below the consumer's position is reported`() throws {
        var harness = try makeHarness()
        try harness.respondToFetch([], divergingAt: 40)
        #expect(harness.core.takeNotices() == [.recordsLost(Self.t0, expected: 50, actual: 40)])
    }

    @Test func `a member that exceeds max.poll.interval.ms receives a notice`() throws {
        var harness = ClientTestHarness.group { $0.maxPollInterval = .seconds(2) }
        try harness.becomeStable()
        try harness.advanceTime(by: .milliseconds(2_500))
        let group = try #require(harness.core.groupMetadata?.groupID)
        #expect(
            harness.core.takeNotices() == [.leftGroup(group, .pollIntervalExceeded(.seconds(2)))])
    }

    @Test(arguments: [
        (ErrorCode.unknownMemberId, ConsumerNotice.Departure.sessionExpired),
        (.illegalGeneration, .fenced),
    ])
    func `a member that the coordinator has removed receives a notice`(
        code: ErrorCode, departure: ConsumerNotice.Departure
    ) throws {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        try harness.advanceTime(by: .milliseconds(3_100))
        try harness.respondToHeartbeat(code)
        let group = try #require(harness.core.groupMetadata?.groupID)
        #expect(harness.core.takeNotices() == [.leftGroup(group, departure)])
    }
}

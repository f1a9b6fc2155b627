import ClientCore
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Metadata changes during a classic rebalance")
struct GroupMetadataChangeTests {
    /// Returns a harness whose consumer leads the group and has a SyncGroup request in flight.
    private func syncingLeader(of topics: [Identifier]) throws -> ClientTestHarness {
        var harness = ClientTestHarness.group(topics: ["t": [1]])
        try harness.core.subscribe(.topics(topics), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        try harness.respondToJoinGroup()
        try #require(harness.hasPendingRequest(.syncGroup))
        return harness
    }

    @Test func `the leader rejoins if a topic appears while SyncGroup is in flight`() throws {
        var harness = try syncingLeader(of: ["late"])
        harness.cluster.topics["late"] = [1]
        try harness.advanceTime(by: .seconds(1))
        #expect(try harness.respondToSyncGroup() == ["me": []])
        try harness.respondToJoinGroup()
        #expect(try harness.respondToSyncGroup() == ["me": [TopicPartition("late", 0)]])
        #expect(!harness.hasPendingRequest(.joinGroup))
    }

    @Test func `the leader does not rejoin while a subscribed topic stays missing`() throws {
        var harness = try syncingLeader(of: ["t", "late"])
        try harness.advanceTime(by: .seconds(1))
        #expect(try harness.respondToSyncGroup() == ["me": [TopicPartition("t", 0)]])
        #expect(!harness.hasPendingRequest(.joinGroup))
    }
}

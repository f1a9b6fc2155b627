import ClientCore
import Model
import TestSupport
import Testing
import Wire

@Suite struct RebalanceCommitTests {
    @Test(arguments: [ErrorCode.illegalGeneration, .rebalanceInProgress])
    func `a commit that is rejected during a rebalance does not cost the member its partitions`(
        code: ErrorCode
    ) throws {
        let partitions = [TopicPartition("t", 0), TopicPartition("t", 1)]
        var harness = ClientTestHarness.group { $0.commitsAutomatically = false }
        try harness.becomeStable()
        try harness.advanceTime(by: .seconds(3))
        try harness.respondToHeartbeat(.rebalanceInProgress)
        harness.core.commit(
            [partitions[0]: CommittedOffset(6)], operationID: 1, within: .seconds(9),
            now: harness.now)
        try harness.run()
        try harness.respondToJoinGroup(generation: 2, leader: "other")
        #expect(try harness.respondToOffsetCommit(code) == ["t-0=6@1"])
        try harness.respondToSyncGroup(partitions)
        #expect(harness.commits[1] == .some(.rejected(.rebalanceInProgress, message: nil)))
        #expect(!harness.rebalances.contains(.lost(partitions)))
        #expect(!harness.hasPendingRequest(.joinGroup))
    }
}

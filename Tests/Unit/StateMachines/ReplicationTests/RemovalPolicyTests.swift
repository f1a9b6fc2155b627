import Model
import Replication
import TestSupport
import Testing

@Suite("The rules for removing records")
struct RemovalPolicyTests {
    private static let current = PartitionLeadership(leader: 2, epoch: 5)

    /// Returns the decision of a follower whose high watermark is 100 about the records below `end`.
    private func decide(
        _ reason: RemovalReason, below end: Offset = 100, isHeld: Bool = false,
        isSetAsideEnabled: Bool = true
    ) -> RemovalPolicy.Decision {
        RemovalPolicy(
            following: Self.current, highWatermark: 100, isDeletionHeld: isHeld,
            isSetAsideEnabled: isSetAsideEnabled
        ).decide(on: 0..<end, in: TopicPartition("orders", 0), reason) { _ in }
    }

    @Test func `the response of a former leader permits no removal`() {
        let former = PartitionLeadership(leader: 2, epoch: 4)
        let reasons: [RemovalReason] = [
            .diverged(former, mayBeCommitted: false),
            .outsideLeaderLog(former, mayBeCommitted: false), .leaderLogStart(former, 100),
            .rebuilt(former, end: 100),
        ]
        #expect(reasons.allSatisfy { decide($0) == .refuse })
    }

    @Test(
        arguments: [
            .retention, .compaction, .deleteRecords(below: 200), .uploaded(below: 200),
            .leaderLogStart(current, 100), .moved(end: 100), .rebuilt(current, end: 100),
            .behindRemoteLog(end: 100, mayBeCommitted: true), .interruptedDeletion(below: 100),
        ] as [RemovalReason])
    func `a removal ends at the high watermark or at the offset of its evidence`(
        reason: RemovalReason
    ) {
        #expect(decide(reason, below: 100).isPermitted)
        #expect(decide(reason, below: 101) == .refuse)
    }

    @Test func `divergent records are deleted only if they are certainly uncommitted`() {
        #expect(decide(.diverged(Self.current, mayBeCommitted: false)) == .delete)
        #expect(decide(.diverged(Self.current, mayBeCommitted: true)) == .setAside)
    }

    @Test func `a rebuild sets the old log aside, and a move deletes the old log`() {
        #expect(decide(.rebuilt(Self.current, end: 100)) == .setAside)
        #expect(decide(.rebuilt(Self.current, end: 100), isSetAsideEnabled: false) == .delete)
        #expect(decide(.moved(end: 100)) == .delete)
    }

    @Test func `recovery deletes a torn write only if it contains no valid batch`() {
        let reasons: [RemovalReason] = [
            .tornWrite(hasValidBatches: false), .tornWrite(hasValidBatches: true), .corruption,
            .interruptedRebuild, .missingTopicID, .acceptedLoss,
        ]
        var lines: [String] = []
        let areSetAside = reasons.map { reason in
            RemovalPolicy.decideInRecovery(on: 3..<5, in: TopicPartition("orders", 0), reason) {
                lines.append($0.description)
            }
        }
        #expect(areSetAside == [false, true, true, true, true, true])
        #expect(lines.count == reasons.count)
        #expect(
            lines.last
                == "orders-0: setting aside offsets 3 to 4 (an operator has accepted the loss).")
    }

    @Test func `a reason that names an offset permits no removal of unknown offsets`() {
        let policy = RemovalPolicy(
            following: nil, highWatermark: 100, isDeletionHeld: false, isSetAsideEnabled: true)
        let decision = policy.decide(on: nil, in: TopicPartition("orders", 0), .retention) { _ in }
        #expect(decision == .refuse)
    }

    @Test func `a deletion hold keeps all records except the records that a user has named`() {
        let reasons: [RemovalReason] = [
            .retention, .compaction, .uploaded(below: 100),
            .diverged(Self.current, mayBeCommitted: false), .rebuilt(Self.current, end: 100),
            .unassigned, .deleteRecords(below: 100),
        ]
        #expect(
            reasons.map { decide($0, isHeld: true, isSetAsideEnabled: false) } == [
                .postpone, .postpone, .postpone, .setAside, .setAside, .setAside, .delete,
            ])
    }
}

import Model
import Replication
import TestSupport
import Testing

@Suite("TruncationClassifier")
struct TruncationClassifierTests {
    private func state(
        leader: Int32, epoch: Int32, isr: [Int32] = [1, 2, 3], isRecovering: Bool = false
    ) -> ReplicaAssignmentState {
        ReplicaAssignmentState(
            leader: BrokerID(leader), leaderEpoch: LeaderEpoch(epoch),
            partitionEpoch: PartitionEpoch(epoch),
            replicas: [1, 2, 3].map { BrokerID($0) }, inSyncReplicas: isr.map { BrokerID($0) },
            isRecovering: isRecovering)
    }

    /// Classifies a truncation that broker 2 requests from a replica whose high watermark is 5.
    private func classify(
        _ classifier: TruncationClassifier, from offset: Int64, isLeaderIncomplete: Bool = false
    ) -> TruncationClassifier.Classification {
        classifier.classify(
            from: Offset(offset), leader: BrokerID(2), highWatermark: Offset(5),
            isLeaderIncomplete: isLeaderIncomplete)
    }

    @Test func `records above the high watermark are uncommitted after an election from the ISR`() {
        var classifier = TruncationClassifier(logEnd: .zero)
        classifier.registrationChanged(of: BrokerID(1), logEnd: Offset(10))
        classifier.stateChanged(
            from: state(leader: 1, epoch: 0), to: state(leader: 2, epoch: 1), logEnd: Offset(10))
        #expect(classify(classifier, from: 5) == .uncommitted)
        #expect(classify(classifier, from: 4) == .committed)
        #expect(classify(classifier, from: 5, isLeaderIncomplete: true) == .committed)
    }

    @Test func `records that the replica had at startup are possibly committed`() {
        var classifier = TruncationClassifier(logEnd: Offset(10))
        #expect(classify(classifier, from: 9) == .possiblyCommitted)
        classifier.truncated(to: Offset(7))
        #expect(classify(classifier, from: 7) == .uncommitted)
    }

    @Test func `records from before the leader's restart are possibly committed`() {
        var classifier = TruncationClassifier(logEnd: .zero)
        classifier.registrationChanged(of: BrokerID(2), logEnd: Offset(10))
        #expect(classify(classifier, from: 9) == .possiblyCommitted)
        #expect(classify(classifier, from: 10) == .uncommitted)
    }

    @Test func `records are possibly committed after a missed or unclean election`() {
        let changes = [
            (state(leader: 1, epoch: 0), state(leader: 2, epoch: 2)),
            (state(leader: 1, epoch: 0, isr: [1, 3]), state(leader: 2, epoch: 1)),
            (state(leader: 1, epoch: 0), state(leader: 2, epoch: 1, isRecovering: true)),
        ]
        for (old, new) in changes {
            var classifier = TruncationClassifier(logEnd: .zero)
            classifier.stateChanged(from: old, to: new, logEnd: Offset(10))
            #expect(classify(classifier, from: 9) == .possiblyCommitted)
        }
    }
}

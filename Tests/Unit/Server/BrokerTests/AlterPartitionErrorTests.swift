import Model
import Replication
import TestSupport
import Testing
import WireMessages

@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("Handling of AlterPartition errors")
struct AlterPartitionErrorTests {
    private func verdict(_ error: ErrorCode) -> AlterPartitionOutcome {
        var data = AlterPartitionResponse.PartitionData()
        data.errorCode = error
        return AlterPartitionOutcome(data)
    }

    @Test func `an ISR change is dropped only if the error proves that it was not applied`() {
        #expect(verdict(.ineligibleReplica) == .rejected)
        #expect(verdict(.operationNotAttempted) == .rejected)
        #expect(verdict(.invalidRequest) == .rejected)
    }

    @Test func `the leader waits for metadata if the ISR change may have been applied`() {
        // If the first response was lost, the retry finds a newer partition state.
        #expect(verdict(.invalidUpdateVersion) == .superseded)
        #expect(verdict(.fencedLeaderEpoch) == .superseded)
        // The change was applied and moved the leadership.
        #expect(verdict(.newLeaderElected) == .superseded)
    }

    @Test func `an ISR change is retried if the controller did not process it`() {
        #expect(verdict(.notController) == .retriable)
        #expect(verdict(.unknownServerError) == .retriable)
    }

    @Test func `the broker counts the ISR changes that the controller rejects`() throws {
        let replica = try CompactedReplica()
        let change = ISRChange(leaderEpoch: 0, partitionEpoch: 1, members: [], isRecovering: false)
        let proposal = ISRProposal(key: replica.partition.key, change: change, shard: 0)
        for error in [ErrorCode.ineligibleReplica, .invalidUpdateVersion, .notController] {
            replica.shard.replicaManager.handleAlterPartitionOutcome(proposal, verdict(error))
        }
        let lines = replica.metrics().split(separator: "\n")
        #expect(lines.contains("kafka_server_replicamanager_failedisrupdates_total 2"))
    }
}

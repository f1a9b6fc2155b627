import Model
import Testing
import WireMessages

@testable import ServerCore

@Suite("Handling of AlterPartition errors")
struct ISRVerdictTests {
    private func verdict(_ error: ErrorCode) -> ISRVerdict {
        var data = AlterPartitionResponse.PartitionData()
        data.errorCode = error
        return ISRVerdict(data)
    }

    @Test func `an ISR change is dropped only if the error proves that it was not applied`() {
        #expect(verdict(.ineligibleReplica) == .notMade)
        #expect(verdict(.operationNotAttempted) == .notMade)
        #expect(verdict(.invalidRequest) == .notMade)
    }

    @Test func `the leader waits for metadata if the ISR change may have been applied`() {
        // If the first response was lost, the retry finds a newer partition state.
        #expect(verdict(.invalidUpdateVersion) == .overtaken)
        #expect(verdict(.fencedLeaderEpoch) == .overtaken)
        // The change was applied and moved the leadership.
        #expect(verdict(.newLeaderElected) == .overtaken)
    }

    @Test func `an ISR change is retried if the controller did not process it`() {
        #expect(verdict(.notController) == .again)
        #expect(verdict(.unknownServerError) == .again)
    }
}

import Model
import RemoteLogMetadata
import Testing

@Suite("SegmentWithdrawal")
struct SegmentWithdrawalTests {
    /// Returns the decision for a withdrawal that was committed at second 100, with a task interval of 30 seconds.
    private func allowsDeletion(atSecond now: Int, metadataCurrentAsOf currentAsOf: Int?) -> Bool {
        func time(_ seconds: Int) -> Instant { Instant.zero + .seconds(seconds) }
        return SegmentWithdrawal(committedAt: time(100)).allowsDeletion(
            at: time(now), taskInterval: .seconds(30), metadataCurrentAsOf: currentAsOf.map(time))
    }

    @Test func `the deletion starts one task interval after the withdrawal`() {
        #expect(!allowsDeletion(atSecond: 129, metadataCurrentAsOf: 101))
        #expect(allowsDeletion(atSecond: 130, metadataCurrentAsOf: 101))
    }

    @Test(arguments: [nil, 99, 100])
    func `the deletion waits while the cluster metadata may predate the withdrawal`(
        currentAsOf: Int?
    ) {
        #expect(!allowsDeletion(atSecond: 10_000, metadataCurrentAsOf: currentAsOf))
    }
}

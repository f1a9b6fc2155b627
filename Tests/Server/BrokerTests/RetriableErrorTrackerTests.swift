import Model
import TestSupport
import Testing

@testable import Replicas

@Suite("Sequence errors after a retriable produce error")
struct RetriableErrorTrackerTests {
    private var tracker = RetriableErrorTracker()
    private let key = RetriableErrorTracker.Key(
        partition: PartitionKey(TopicID(UUID(high: 1, low: 1)), 0), producer: 7)
    private let attempt = RetriableErrorTracker.Attempt(baseSequence: 0, leaderEpoch: .zero)

    private mutating func reportedErrors(_ reasons: ErrorCode...) -> [ErrorCode] {
        reasons.map { tracker.recordRejection(key, attempt, for: $0) }
    }

    /// Returns, for each base sequence, whether a leader without state for the producer would append that batch.
    /// Each rejection is recorded in the tracker.
    private mutating func acceptances(of sequences: Int32..., epoch: Int32) -> [Bool] {
        sequences.map { sequence in
            let attempt = RetriableErrorTracker.Attempt(
                baseSequence: sequence, leaderEpoch: LeaderEpoch(epoch))
            guard
                tracker.mayHaveOvertakenEarlierBatch(
                    key, attempt, mayHaveUntrackedRejection: epoch > 0)
            else { return true }
            _ = tracker.recordRejection(key, attempt, for: .notLeaderOrFollower)
            return false
        }
    }

    @Test
    mutating func `the first leader of a partition accepts any sequence of an unknown producer`() {
        #expect(acceptances(of: 5, epoch: 0) == [true])
    }

    @Test
    mutating func
        `a later leader accepts an unknown producer only with a retry of its oldest batch`()
    {
        #expect(acceptances(of: 5, 6, 7, 6, 5, epoch: 1) == [false, false, false, false, true])
    }

    @Test
    mutating func `an unknown producer's batch does not count as a retry in another leader epoch`()
    {
        #expect(acceptances(of: 5, epoch: 1) == [false])
        #expect(acceptances(of: 5, 5, epoch: 3) == [false, true])
    }

    @Test
    mutating func `an unknown producer that has abandoned its oldest batch is eventually accepted`()
    {
        #expect(
            acceptances(of: 5, 6, 6, 6, 6, 6, 6, epoch: 1)
                == Array(repeating: false, count: 6) + [true])
    }

    @Test(arguments: [ErrorCode.notEnoughReplicas, .messageTooLarge])
    mutating func `an unknown producer's batch is rejected after a failure of an earlier batch`(
        reason: ErrorCode
    ) {
        let earlier = RetriableErrorTracker.Attempt(baseSequence: 4, leaderEpoch: .zero)
        for _ in 0..<2 {
            _ = tracker.recordRejection(key, earlier, for: reason)
            #expect(acceptances(of: 5, epoch: 0) == [false])
        }
        #expect(acceptances(of: 4, epoch: 0) == [true])
    }

    @Test
    mutating func `a sequence number that has wrapped to 1 does not count as a retry`() {
        #expect(acceptances(of: .max, 1, .max, epoch: 1) == [false, false, true])
    }

    @Test
    mutating func
        `in-flight batches after one with a retriable error get that error, not a sequence error`()
    {
        let gap = ErrorCode.outOfOrderSequenceNumber
        #expect(
            reportedErrors(.notLeaderOrFollower, gap) == [
                .notLeaderOrFollower, .notLeaderOrFollower,
            ])
        #expect(
            reportedErrors(.notEnoughReplicas, gap) == [.notEnoughReplicas, .notEnoughReplicas])
    }

    @Test
    mutating func `a batch sent after the producer saw a retriable error gets a sequence error`() {
        let gap = ErrorCode.outOfOrderSequenceNumber
        #expect(reportedErrors(.notLeaderOrFollower) == [.notLeaderOrFollower])
        // At most five batches are in flight, so the producer sent the sixth after it received the error.
        #expect(
            reportedErrors(gap, gap, gap, gap, gap)
                == Array(repeating: .notLeaderOrFollower, count: 4) + [gap])
    }

    @Test
    mutating func
        `OUT_OF_ORDER_SEQUENCE_NUMBER is returned again once the retried batch has been appended`()
    {
        _ = reportedErrors(.notLeaderOrFollower)
        tracker.recordAppend(key)
        #expect(tracker.isEmpty)
        #expect(reportedErrors(.outOfOrderSequenceNumber) == [.outOfOrderSequenceNumber])
    }

    @Test
    mutating func
        `OUT_OF_ORDER_SEQUENCE_NUMBER is returned for a sequence gap after a non-retriable error`()
    {
        #expect(
            reportedErrors(.notLeaderOrFollower, .messageTooLarge, .outOfOrderSequenceNumber)
                == [.notLeaderOrFollower, .messageTooLarge, .outOfOrderSequenceNumber])
    }

    @Test
    mutating func `the retriable error tracker drops only its oldest entries at its limit`() {
        let (limit, gap) = (RetriableErrorTracker.limit, ErrorCode.outOfOrderSequenceNumber)
        let keys = (0...2 * limit).map { [key] number in
            RetriableErrorTracker.Key(partition: key.partition, producer: ProducerID(Int64(number)))
        }
        for key in keys { _ = tracker.recordRejection(key, attempt, for: .notEnoughReplicas) }
        #expect(tracker.recordRejection(keys[limit - 1], attempt, for: gap) == gap)
        #expect(tracker.recordRejection(keys[limit], attempt, for: gap) == .notEnoughReplicas)
    }
}

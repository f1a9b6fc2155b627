import Model
import TestSupport
import Testing

@testable import Replicas

@Suite("Sequence errors after a retriable produce error")
struct RetriableErrorTrackerTests {
    private var tracker = RetriableErrorTracker()
    private let key = RetriableErrorTracker.Key(
        partition: PartitionKey(TopicID(UUID(high: 1, low: 1)), 0), producer: 7)

    private mutating func reportedErrors(_ reasons: ErrorCode...) -> [ErrorCode] {
        reasons.map { tracker.recordRejection(key, for: $0) }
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
    mutating func
        `out-of-order batches that arrive before a producer's first batch get a retriable error`()
    {
        let gap = ErrorCode.outOfOrderSequenceNumber
        let reported = (0..<5).map { _ in
            tracker.recordRejection(key, for: gap, isBehindFirst: true)
        }
        #expect(reported == Array(repeating: .notLeaderOrFollower, count: 4) + [gap])
    }

    @Test
    mutating func
        `the retriable error tracker clears all producers when its entry limit is exceeded`()
    {
        for number in 0...RetriableErrorTracker.limit {
            let other = RetriableErrorTracker.Key(
                partition: key.partition, producer: ProducerID(Int64(1000 + number)))
            _ = tracker.recordRejection(other, for: .notEnoughReplicas)
        }
        let first = RetriableErrorTracker.Key(partition: key.partition, producer: 1000)
        #expect(
            tracker.recordRejection(first, for: .outOfOrderSequenceNumber)
                == .outOfOrderSequenceNumber)
        #expect(!tracker.isEmpty)
    }
}

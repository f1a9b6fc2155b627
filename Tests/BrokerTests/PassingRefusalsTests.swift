import Model
import TestSupport
import Testing

@testable import Replicas

@Suite("Sequence errors after a retriable produce error")
struct PassingRefusalsTests {
    private var refusals = PassingRefusals()
    private let key = PassingRefusals.Key(
        partition: PartitionKey(TopicID(UUID(high: 1, low: 1)), 0), producer: 7)

    private mutating func told(_ reasons: ErrorCode...) -> [ErrorCode] {
        reasons.map { refusals.refused(key, for: $0) }
    }

    @Test
    mutating func
        `in-flight batches behind a retriable error get that error, not a sequence error`()
    {
        let gap = ErrorCode.outOfOrderSequenceNumber
        #expect(told(.notLeaderOrFollower, gap) == [.notLeaderOrFollower, .notLeaderOrFollower])
        #expect(told(.notEnoughReplicas, gap) == [.notEnoughReplicas, .notEnoughReplicas])
    }

    @Test mutating func `a batch sent after the retriable error arrived gets a sequence error`() {
        let gap = ErrorCode.outOfOrderSequenceNumber
        #expect(told(.notLeaderOrFollower) == [.notLeaderOrFollower])
        // At most five batches are in flight, so the producer sent the sixth after it received the error.
        #expect(
            told(gap, gap, gap, gap, gap)
                == Array(repeating: .notLeaderOrFollower, count: 4) + [gap])
    }

    @Test mutating func `a sequence gap is reported once the retried batch has been appended`() {
        _ = told(.notLeaderOrFollower)
        refusals.taken(key)
        #expect(refusals.isEmpty)
        #expect(told(.outOfOrderSequenceNumber) == [.outOfOrderSequenceNumber])
    }

    @Test mutating func `a sequence gap is reported after a non-retriable error`() {
        #expect(
            told(.notLeaderOrFollower, .messageTooLarge, .outOfOrderSequenceNumber)
                == [.notLeaderOrFollower, .messageTooLarge, .outOfOrderSequenceNumber])
    }

    @Test mutating func `batches that overtake a producer's first batch get a retriable error`() {
        let gap = ErrorCode.outOfOrderSequenceNumber
        let told = (0..<5).map { _ in refusals.refused(key, for: gap, isBehindFirst: true) }
        #expect(told == Array(repeating: .notLeaderOrFollower, count: 4) + [gap])
    }

    @Test
    mutating func `the retriable errors of all producers are cleared when the limit is exceeded`() {
        for number in 0...PassingRefusals.limit {
            let other = PassingRefusals.Key(
                partition: key.partition, producer: ProducerID(Int64(1000 + number)))
            _ = refusals.refused(other, for: .notEnoughReplicas)
        }
        let first = PassingRefusals.Key(partition: key.partition, producer: 1000)
        #expect(
            refusals.refused(first, for: .outOfOrderSequenceNumber) == .outOfOrderSequenceNumber)
        #expect(!refusals.isEmpty)
    }
}

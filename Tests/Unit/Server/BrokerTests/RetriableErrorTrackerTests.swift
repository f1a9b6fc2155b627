import Model
import Ports
import TestSupport
import Testing

@testable import Replicas

@Suite("Batches behind a retriable produce error")
struct RetriableErrorTrackerTests {
    private static let gap = ErrorCode.outOfOrderSequenceNumber

    private var tracker = RetriableErrorTracker()
    private var key = Self.key(producer: 7)
    private var now = Instant(nanoseconds: 0)
    private var producerEpoch: Int16 = 0

    private static func key(producer: Int) -> RetriableErrorTracker.Key {
        .init(
            topic: .id(TopicID(UUID(high: 1, low: 1))), partition: 0,
            producer: ProducerID(Int64(producer)))
    }

    /// Returns a batch of ten records.
    private func batch(_ sequence: Int32) -> RetriableErrorTracker.Batch {
        .init(producerEpoch: producerEpoch, baseSequence: sequence, nextSequence: sequence + 10)
    }

    /// Rejects a batch while the log ends at offset 100, and returns the error code that the producer receives.
    @discardableResult
    private mutating func reject(_ sequence: Int32, for reason: ErrorCode) -> ErrorCode {
        tracker.recordRejection(
            of: batch(sequence), key, for: reason, logEnd: Offset(100), now: now)
    }

    private func followsMissingBatch(_ sequence: Int32, epochStart: Int64 = 100) -> Bool {
        tracker.followsMissingBatch(batch(sequence), key, epochStart: Offset(epochStart), now: now)
    }

    @Test
    func `an unknown producer may start at any sequence number if no batch was rejected`() {
        #expect(!followsMissingBatch(50))
    }

    @Test
    mutating func `only the batch directly behind a rejected batch follows a missing batch`() {
        reject(50, for: .notEnoughReplicas)
        #expect([40, 50, 60, 70].map { followsMissingBatch($0) } == [false, false, true, false])
    }

    @Test
    mutating func
        `all batches in flight behind a retriable error get that error, not a sequence error`()
    {
        reject(0, for: .notEnoughReplicas)
        for sequence: Int32 in [10, 20, 30, 40] {
            #expect(followsMissingBatch(sequence))
            #expect(reject(sequence, for: Self.gap) == .notEnoughReplicas)
        }
        #expect(!followsMissingBatch(0))
    }

    @Test
    mutating func
        `a producer that abandons a rejected batch has to retry its next batch only once`()
    {
        reject(0, for: .notLeaderOrFollower)
        #expect(reject(10, for: Self.gap) == .notLeaderOrFollower)
        #expect(!followsMissingBatch(10))
        #expect(reject(10, for: Self.gap) == Self.gap)
    }

    @Test
    mutating func `a rejection does not affect the batches of another producer epoch`() {
        reject(0, for: .notLeaderOrFollower)
        producerEpoch += 1
        #expect(!followsMissingBatch(10))
        #expect(reject(10, for: Self.gap) == Self.gap)
    }

    @Test
    mutating func
        `a rejected batch does not count as missing if another leader may have appended it`()
    {
        reject(0, for: .notLeaderOrFollower)
        #expect(
            [0, 100, 101].map { followsMissingBatch(10, epochStart: $0) } == [true, true, false])
    }

    @Test
    mutating func `a rejection has no effect once the retried batch has been appended`() {
        reject(0, for: .notLeaderOrFollower)
        tracker.recordAppend(key)
        #expect(tracker.isEmpty)
        #expect(reject(10, for: Self.gap) == Self.gap)
    }

    @Test
    mutating func `a batch that failed with a non-retriable error does not affect the next batch`()
    {
        reject(0, for: .notLeaderOrFollower)
        #expect(reject(0, for: .messageTooLarge) == .messageTooLarge)
        #expect(!followsMissingBatch(10))
        #expect(reject(10, for: Self.gap) == Self.gap)
    }

    @Test
    mutating func
        `a rejected batch is still missing after a non-retriable error of the next batch`()
    {
        reject(0, for: .notLeaderOrFollower)
        #expect(reject(10, for: .messageTooLarge) == .messageTooLarge)
        #expect(followsMissingBatch(20))
    }

    @Test
    mutating func
        `a rejection under the name of an unknown topic applies only to the topic of that name`()
    {
        let resolved = key
        key.topic = .nameHash(Identifier("orders").hashValue)
        reject(0, for: .notLeaderOrFollower)
        key = resolved
        tracker.resolveTopic(named: "payments", to: key)
        #expect(!followsMissingBatch(10))
        tracker.resolveTopic(named: "orders", to: key)
        #expect(followsMissingBatch(10))
    }

    @Test
    mutating func `a rejection expires after its lifetime`() {
        reject(0, for: .notLeaderOrFollower)
        now = now + (RetriableErrorTracker.lifetime - .milliseconds(1))
        tracker.removeAllIfExpired(now: now)
        #expect(followsMissingBatch(10))
        now = now + .milliseconds(1)
        #expect(!followsMissingBatch(10))
        tracker.removeAllIfExpired(now: now)
        #expect(tracker.isEmpty)
    }

    @Test
    mutating func `the retriable error tracker drops only its oldest entries at its limit`() {
        let limit = RetriableErrorTracker.limit
        for producer in 0...2 * limit {
            key = Self.key(producer: producer)
            reject(0, for: .notEnoughReplicas)
        }
        key = Self.key(producer: limit - 1)
        #expect(reject(10, for: Self.gap) == Self.gap)
        key = Self.key(producer: limit)
        #expect(reject(10, for: Self.gap) == .notEnoughReplicas)
    }
}

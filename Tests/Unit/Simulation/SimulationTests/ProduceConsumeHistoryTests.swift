import InvariantChecking
import Model
import Simulation
import TestSupport
import Testing

@Suite("Client history checker")
struct ProduceConsumeHistoryTests {
    private final class ReportedViolations { var rules: [Invariant] = [] }
    private let found = ReportedViolations()
    private let history: ProduceConsumeHistory
    private let topicPartition = TopicPartition("orders", 0)

    init() {
        let found = found
        history = ProduceConsumeHistory { rule, _ in found.rules.append(rule) }
        history.registerProducer(0, .idempotent)
        for index in 0...2 {
            history.recordSent(.init(producer: 0, partition: 0, index: index))
        }
    }

    private func acknowledge(_ index: Int, at offset: Int64) {
        history.recordAcknowledged(
            .init(producer: 0, partition: 0, index: index), at: Offset(offset), of: topicPartition,
            now: .zero)
    }

    private func verify(_ texts: [(Int64, String)]) {
        history.verify([topicPartition: texts.map { (Offset($0.0), $0.1) }])
    }

    @Test func `the history check passes when all records are present once and in order`() {
        acknowledge(0, at: 0)
        history.recordRead("0/0/0", at: 0, of: topicPartition)
        verify([(0, "0/0/0"), (1, "0/0/1")])
        #expect(found.rules.isEmpty)
    }

    @Test func `the history check reports an acknowledged record that is missing`() {
        acknowledge(0, at: 0)
        verify([(1, "0/0/1")])
        #expect(found.rules == [.acknowledgedIsKept])
    }

    @Test
    func `the history check allows retention at the log start but reports later missing records`() {
        let found = found
        let history = ProduceConsumeHistory(allowsRetention: true) { rule, _ in
            found.rules.append(rule)
        }
        history.registerProducer(0, .idempotent)
        for index in 0...2 {
            let value = ProduceConsumeHistory.Value(producer: 0, partition: 0, index: index)
            history.recordSent(value)
            history.recordAcknowledged(
                value, at: Offset(Int64(index)), of: topicPartition, now: .zero)
        }
        history.verify([topicPartition: [(1, "0/0/1"), (2, "0/0/2")]])
        #expect(found.rules.isEmpty)
        history.verify([topicPartition: [(1, "0/0/1")]])
        #expect(found.rules == [.acknowledgedIsKept])
    }

    @Test func `the history check reports a record found at a different offset than acknowledged`()
    {
        acknowledge(0, at: 1)
        verify([(0, "0/0/0")])
        #expect(found.rules == [.acknowledgedIsKept])
    }

    @Test func `the history check reports two records acknowledged at the same offset`() {
        acknowledge(0, at: 0)
        acknowledge(1, at: 0)
        #expect(found.rules == [.offsetsAreUnique])
    }

    @Test func `the history check reports a record that no producer sent`() {
        verify([(0, "0/0/9")])
        #expect(found.rules == [.onlyWhatWasSent])
    }

    @Test
    func `the history check reports duplicate or reordered records from an idempotent producer`() {
        verify([(0, "0/0/1"), (1, "0/0/1"), (2, "0/0/0")])
        #expect(found.rules == [.onceAndInOrder, .onceAndInOrder])
    }

    @Test func `the history check allows duplicates from a non-idempotent producer`() {
        history.registerProducer(0, .atLeastOnce)
        verify([(0, "0/0/1"), (1, "0/0/1"), (2, "0/0/0")])
        #expect(found.rules.isEmpty)
    }

    @Test func `the history check reports offsets that do not increase`() {
        verify([(1, "0/0/0"), (1, "0/0/1")])
        #expect(found.rules == [.offsetsRise])
        history.recordRead("0/0/0", at: 3, of: topicPartition)
        history.recordRead("0/0/1", at: 2, of: topicPartition)
        #expect(found.rules == [.offsetsRise, .offsetsRise])
    }

    @Test
    func `the history check reports a consumer that rewinds unless its next record was deleted`() {
        history.recordRead("0/0/1", at: 1, of: topicPartition)
        history.recordRead("0/0/0", at: 0, of: topicPartition, highestLogStart: 3)
        #expect(found.rules.isEmpty)
        history.recordRead("0/0/0", at: 0, of: topicPartition, highestLogStart: 1)
        #expect(found.rules == [.offsetsRise])
    }

    @Test func `the history check reports a consumed record that later changes or disappears`() {
        history.recordRead("0/0/0", at: 0, of: topicPartition)
        verify([(0, "0/0/1")])
        #expect(found.rules == [.readsAreConsistent])
        verify([])
        #expect(found.rules == [.readsAreConsistent, .readsAreConsistent])
    }

    private func verifyCompacted(_ texts: [(Int64, String)]) {
        let history = ProduceConsumeHistory(keyCount: 2) { rule, _ in found.rules.append(rule) }
        history.registerProducer(0, .idempotent)
        for index in 0...2 {
            let value = ProduceConsumeHistory.Value(producer: 0, partition: 0, index: index)
            history.recordSent(value)
            history.recordAcknowledged(
                value, at: Offset(Int64(index)), of: topicPartition, now: .zero)
            history.recordRead(value.description, at: Offset(Int64(index)), of: topicPartition)
        }
        history.verify([topicPartition: texts.map { (Offset($0.0), $0.1) }])
    }

    @Test func `the history check allows compaction to remove a record that has a newer value`() {
        verifyCompacted([(1, "0/0/1"), (2, "0/0/2")])
        #expect(found.rules.isEmpty)
    }

    @Test func `the history check reports a compacted topic that lost the latest record of a key`()
    {
        verifyCompacted([(0, "0/0/0"), (2, "0/0/2")])
        #expect(found.rules == [.acknowledgedIsKept, .readsAreConsistent])
    }

    @Test
    func `the history check allows data loss on a topic that does not fsync before acknowledging`()
    {
        let history = ProduceConsumeHistory(isVolatile: true) { rule, _ in found.rules.append(rule)
        }
        history.registerProducer(0, .idempotent)
        history.recordSent(.init(producer: 0, partition: 0, index: 0))
        history.recordAcknowledged(
            .init(producer: 0, partition: 0, index: 0), at: 0, of: topicPartition, now: .zero)
        history.verify([:])
        #expect(found.rules.isEmpty)
    }
}

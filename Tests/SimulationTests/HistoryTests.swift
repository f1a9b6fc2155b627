import Model
import Simulation
import TestSupport
import Testing

@Suite("Client history checker")
struct HistoryRuleTests {
    private final class Found { var rules: [Rule] = [] }
    private let found = Found()
    private let history: History
    private let place = TopicPartition("orders", 0)

    init() {
        let found = found
        history = History { rule, _ in found.rules.append(rule) }
        history.noteProducer(0, .exact)
        for index in 0...2 {
            history.noteSent(.init(producer: 0, partition: 0, index: index))
        }
    }

    private func acknowledge(_ index: Int, at offset: Int64) {
        history.noteAcknowledged(
            .init(producer: 0, partition: 0, index: index), at: Offset(offset), of: place,
            now: .zero)
    }

    private func judge(_ texts: [(Int64, String)]) {
        history.judge([place: texts.map { (Offset($0.0), $0.1) }])
    }

    @Test func `the history check passes when all records are present once and in order`() {
        acknowledge(0, at: 0)
        history.noteRead("0/0/0", at: 0, of: place)
        judge([(0, "0/0/0"), (1, "0/0/1")])
        #expect(found.rules.isEmpty)
    }

    @Test func `the history check reports an acknowledged record that is missing`() {
        acknowledge(0, at: 0)
        judge([(1, "0/0/1")])
        #expect(found.rules == [.acknowledgedIsKept])
    }

    @Test
    func `the history check allows retention at the log start but reports later missing records`() {
        let found = found
        let history = History(losesOld: true) { rule, _ in found.rules.append(rule) }
        history.noteProducer(0, .exact)
        for index in 0...2 {
            let value = History.Value(producer: 0, partition: 0, index: index)
            history.noteSent(value)
            history.noteAcknowledged(value, at: Offset(Int64(index)), of: place, now: .zero)
        }
        history.judge([place: [(1, "0/0/1"), (2, "0/0/2")]])
        #expect(found.rules.isEmpty)
        history.judge([place: [(1, "0/0/1")]])
        #expect(found.rules == [.acknowledgedIsKept])
    }

    @Test func `the history check reports a record found at a different offset than acknowledged`()
    {
        acknowledge(0, at: 1)
        judge([(0, "0/0/0")])
        #expect(found.rules == [.acknowledgedIsKept])
    }

    @Test func `the history check reports two records acknowledged at the same offset`() {
        acknowledge(0, at: 0)
        acknowledge(1, at: 0)
        #expect(found.rules == [.offsetsAreUnique])
    }

    @Test func `the history check reports a record that no producer sent`() {
        judge([(0, "0/0/9")])
        #expect(found.rules == [.onlyWhatWasSent])
    }

    @Test
    func `the history check reports duplicate or reordered records from an idempotent producer`() {
        judge([(0, "0/0/1"), (1, "0/0/1"), (2, "0/0/0")])
        #expect(found.rules == [.onceAndInOrder, .onceAndInOrder])
    }

    @Test func `the history check allows duplicates from a non-idempotent producer`() {
        history.noteProducer(0, .repeating)
        judge([(0, "0/0/1"), (1, "0/0/1"), (2, "0/0/0")])
        #expect(found.rules.isEmpty)
    }

    @Test func `the history check reports offsets that do not increase`() {
        judge([(1, "0/0/0"), (1, "0/0/1")])
        #expect(found.rules == [.offsetsRise])
        history.noteRead("0/0/0", at: 3, of: place)
        history.noteRead("0/0/1", at: 2, of: place)
        #expect(found.rules == [.offsetsRise, .offsetsRise])
    }

    @Test
    func `the history check reports a consumer that rewinds unless its next record was deleted`() {
        history.noteRead("0/0/1", at: 1, of: place)
        history.noteRead("0/0/0", at: 0, of: place, givenUp: 3)
        #expect(found.rules.isEmpty)
        history.noteRead("0/0/0", at: 0, of: place, givenUp: 1)
        #expect(found.rules == [.offsetsRise])
    }

    @Test func `the history check reports a consumed record that later changes or disappears`() {
        history.noteRead("0/0/0", at: 0, of: place)
        judge([(0, "0/0/1")])
        #expect(found.rules == [.readsAreConsistent])
        judge([])
        #expect(found.rules == [.readsAreConsistent, .readsAreConsistent])
    }

    private func judgeCompacted(_ texts: [(Int64, String)]) {
        let history = History(keyCount: 2) { rule, _ in found.rules.append(rule) }
        history.noteProducer(0, .exact)
        for index in 0...2 {
            let value = History.Value(producer: 0, partition: 0, index: index)
            history.noteSent(value)
            history.noteAcknowledged(value, at: Offset(Int64(index)), of: place, now: .zero)
            history.noteRead(value.description, at: Offset(Int64(index)), of: place)
        }
        history.judge([place: texts.map { (Offset($0.0), $0.1) }])
    }

    @Test func `the history check allows compaction to remove a record that has a newer value`() {
        judgeCompacted([(1, "0/0/1"), (2, "0/0/2")])
        #expect(found.rules.isEmpty)
    }

    @Test func `the history check reports a compacted topic that lost the latest record of a key`()
    {
        judgeCompacted([(0, "0/0/0"), (2, "0/0/2")])
        #expect(found.rules == [.acknowledgedIsKept, .readsAreConsistent])
    }

    @Test
    func `the history check allows data loss on a topic that does not fsync before acknowledging`()
    {
        let history = History(isVolatile: true) { rule, _ in found.rules.append(rule) }
        history.noteProducer(0, .exact)
        history.noteSent(.init(producer: 0, partition: 0, index: 0))
        history.noteAcknowledged(
            .init(producer: 0, partition: 0, index: 0), at: 0, of: place, now: .zero)
        history.judge([:])
        #expect(found.rules.isEmpty)
    }
}

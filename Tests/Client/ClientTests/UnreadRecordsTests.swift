import Bytes
import Model
import Records
import TestSupport
import Testing

@testable import ClientRuntime

@Suite("Unread record buffer")
struct UnreadRecordsTests {
    static let t0 = TopicPartition("t", 0)
    static let t1 = TopicPartition("t", 1)

    private func run(_ partition: TopicPartition, _ offsets: ClosedRange<Int64>) -> [ConsumerRecord]
    {
        offsets.map { offset in
            ConsumerRecord(
                partition: partition, offset: Offset(offset), timestamp: Timestamp(0),
                timestampType: .createTime, leaderEpoch: 0, key: nil, value: nil, headers: [])
        }
    }

    @Test func `the consumer's record buffer reports the first unread offset of each partition`() {
        let unread = UnreadRecords()
        unread.fill(with: [run(Self.t0, 5...6), run(Self.t1, 0...1), run(Self.t0, 7...7)])
        #expect(unread.firstOffsets == [Self.t0: 5, Self.t1: 0])
        #expect(unread.next()?.offset == 5)
        #expect(unread.firstOffsets == [Self.t0: 6, Self.t1: 0])
        #expect(unread.next()?.offset == 6)
        #expect(unread.firstOffsets == [Self.t0: 7, Self.t1: 0])
        #expect(unread.next()?.partition == Self.t1)
        #expect(unread.takeFirstOffsets() == [Self.t0: 7, Self.t1: 1])
        #expect(unread.next() == nil)
        #expect(unread.firstOffsets.isEmpty)
    }

    @Test func `discarding one partition's unread records keeps those of other partitions`() {
        let unread = UnreadRecords()
        unread.fill(with: [run(Self.t0, 5...6), run(Self.t1, 0...1), run(Self.t0, 7...7)])
        _ = unread.next()
        unread.discard(Self.t0)
        #expect(unread.firstOffsets == [Self.t1: 0])
        #expect(unread.next()?.partition == Self.t1)
    }
}

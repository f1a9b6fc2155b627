import Model
import Testing

@testable import BackupCore

struct ConsistentCutTests {
    private let a = TopicPartition("t", 0)
    private let b = TopicPartition("t", 1)

    private func run(
        _ offsets: Range<Int64>, marker: Int64?, producer: Int64 = 1, epoch: Int16 = 0,
        isCommitted: Bool = true, commits: [OffsetCommit] = []
    ) -> TransactionPart {
        TransactionPart(
            producerID: ProducerID(producer), producerEpoch: epoch,
            offsets: Offset(offsets.lowerBound)..<Offset(offsets.upperBound),
            markerOffset: marker.map { Offset($0) }, isCommitted: isCommitted && marker != nil,
            commits: commits)
    }

    private func log(
        _ partition: TopicPartition, _ highWatermarks: [Int64], _ transactions: TransactionPart...
    )
        -> ConsistentCut.Log
    {
        ConsistentCut.Log(
            partition: partition, highWatermarks: highWatermarks.map { Offset($0) },
            transactions: transactions)
    }

    private func withoutPendingMarkers(_ gaps: Bool...) -> [Set<ProducerID>] {
        gaps.map { $0 ? [ProducerID(1), ProducerID(2)] : [] }
    }

    @Test func `the cut aborts an open transaction of a producer without pending markers`() throws {
        let cut = try ConsistentCut(
            of: [log(a, [2, 2], run(0..<2, marker: nil))],
            producersWithoutPendingMarkers: withoutPendingMarkers(true))
        #expect(cut.markers(of: 0).map(\.isCommit) == [false])
    }

    @Test func `an open transaction stays undecided while its producer may be writing markers`() {
        #expect(throws: ConsistentCut.Undecided(partition: a, producerID: ProducerID(1))) {
            try ConsistentCut(
                of: [log(a, [2, 2, 2], run(0..<2, marker: nil))],
                producersWithoutPendingMarkers: withoutPendingMarkers(false, false))
        }
    }

    @Test
    func
        `a transaction with a marker in the cut is completed in a partition that was read earlier`()
        throws
    {
        let logs = [
            log(a, [2, 2, 2, 2], run(0..<1, marker: 1)),
            log(b, [0, 3, 4, 4], run(1..<3, marker: 3)),
        ]
        let cut = try ConsistentCut(
            of: logs, producersWithoutPendingMarkers: withoutPendingMarkers(false, false, true))
        #expect(cut.ends == [Offset(2), Offset(3)])
        #expect(cut.markers(of: 0).isEmpty)
        #expect(cut.markers(of: 1).map(\.isCommit) == [true])
    }

    @Test func `a later transaction of the same epoch is excluded if no markers are pending`()
        throws
    {
        let logs = [
            log(a, [2, 2, 2], run(0..<1, marker: 1)), log(b, [1, 1, 2], run(0..<1, marker: 1)),
        ]
        let cut = try ConsistentCut(
            of: logs, producersWithoutPendingMarkers: withoutPendingMarkers(true, false))
        #expect(cut.markers(of: 1).map(\.isCommit) == [false])
    }

    @Test func `a higher epoch identifies a later transaction without the coordinator`() throws {
        let logs = [
            log(a, [1, 2, 2], run(0..<1, marker: 1)),
            log(b, [0, 0, 1], run(0..<1, marker: nil, epoch: 1)),
        ]
        let cut = try ConsistentCut(
            of: logs, producersWithoutPendingMarkers: withoutPendingMarkers(false, false))
        #expect(cut.markers(of: 0).map(\.isCommit) == [true])
        #expect(cut.ends[1] == .zero)
    }

    @Test func `the cut never appends a commit marker to an aborted transaction`() throws {
        let logs = [log(a, [1, 2, 2], run(0..<1, marker: 1, isCommitted: false))]
        #expect(
            try ConsistentCut(
                of: logs, producersWithoutPendingMarkers: withoutPendingMarkers(false, false)
            ).markers(of: 0).map(
                \.isCommit) == [false])
    }

    @Test func `a committed offset brings the input that the consumer has read into the cut`()
        throws
    {
        let commit = OffsetCommit(
            key: GroupPartition("g", a), value: GroupOffset(Offset(5), metadata: ""),
            recordOffset: .zero)
        let offsets = TopicPartition(TopicSelection.offsetsTopic, 0)
        let logs = [
            log(a, [1, 9, 9]), log(offsets, [2, 2, 2], run(0..<1, marker: 1, commits: [commit])),
        ]
        #expect(
            try ConsistentCut(
                of: logs, producersWithoutPendingMarkers: withoutPendingMarkers(true, true)
            ).ends[0] == Offset(5))
    }
}

import BackupCore
import Bytes
import MirrorCore
import Model
import Records
import TestSupport
import Testing

struct PartitionCopyTests {
    private static let strict = PartitionCopy.GapRules(
        tombstoneRetention: .seconds(10), isInitialCopy: false, isLogEmpty: false)

    private func batch(
        at offset: Offset, count: Int = 1, value: String = "v", producer: ProducerID = .none
    )
        throws -> SharedBytes
    {
        var options = RecordBatchBuilder.Options()
        (options.baseOffset, options.partitionLeaderEpoch) = (offset, 3)
        if producer != .none {
            (options.producerID, options.producerEpoch, options.baseSequence) = (producer, 0, 0)
            options.isTransactional = true
        }
        var builder = RecordBatchBuilder(options)
        for _ in 0..<count {
            builder.append(timestamp: 1, key: nil, value: SharedBytes(utf8: value))
        }
        return try builder.finish()
    }

    /// Returns a copy whose log ends with `last`, and that had all records of the source at the time 0.
    private func copy(
        after last: SharedBytes, topic: Identifier = "t", open: [TransactionPart] = []
    )
        throws -> PartitionCopy
    {
        var end = PartitionCopy.LocalEnd()
        let header = try RecordBatchHeader(last)
        (end.offset, end.lastBatch, end.openTransactions) = (header.nextOffset, header, open)
        return PartitionCopy(TopicPartition(topic, 0), from: end, caughtUpTime: 0, seed: 1)
    }

    /// Passes batches to a copy, and returns the headers of the batches that the copy appends.
    @discardableResult
    private func feed(
        _ copy: inout PartitionCopy, _ batches: SharedBytes..., end: Offset, at time: Timestamp = 1,
        stable: Offset = .none, rules: PartitionCopy.GapRules = strict
    ) throws -> [RecordBatchHeader] {
        var response = PartitionCopy.Response(
            SharedBytes(batches.flatMap(\.array)), highWatermark: end, time: time)
        response.lastStableOffset = stable
        let append = try copy.receive(
            response, of: copy.nextFetch(leaderEpoch: 3), rules: rules, now: time)
        var sequence = RecordBatchSequence(SharedBytes(append.batches.flatMap(\.array)))
        var headers: [RecordBatchHeader] = []
        while let next = try sequence.next() { headers.append(next.header) }
        return headers
    }

    private func skip(
        _ copy: inout PartitionCopy, to start: Offset, rules: PartitionCopy.GapRules = strict
    ) {
        copy.receiveOutOfRange(of: copy.nextFetch(leaderEpoch: 3))
        copy.receive(logStart: start, rules: rules)
    }

    @Test func `a new copy fetches its last batch again, and appends only the later batches`()
        throws
    {
        var copy = try copy(after: batch(at: 4, count: 2))
        #expect(copy.nextFetch(leaderEpoch: 3).offset == 5 && copy.generation == nil)
        let appended = try feed(&copy, batch(at: 4, count: 2), batch(at: 6), end: 7)
        #expect(appended.map(\.baseOffset) == [6])
        #expect(copy.nextFetch(leaderEpoch: 3).offset == 7 && copy.generation != nil)
        #expect(copy.nextFetch(leaderEpoch: 4).offset == 6)
    }

    @Test func `a source with another batch at the same offset and epoch fails the copy`() throws {
        var copy = try copy(after: batch(at: 4))
        let appended = try feed(&copy, batch(at: 4, value: "other"), batch(at: 5), end: 6)
        #expect(appended.isEmpty && copy.failure?.contains("lost or rewritten") == true)
    }

    @Test func `a source with the original form of a compacted last batch continues the copy`()
        throws
    {
        var copy = try copy(after: batch(at: 4))
        let original = try batch(at: 5, count: 2)
        let compacted = RecordBatchBuilder.emptyBatch(try RecordBatchHeader(original))
        try feed(&copy, batch(at: 4), compacted, end: 7)
        // A response without new batches does not change which batch was copied last.
        try feed(&copy, end: 7)
        copy.requireComparison()
        let appended = try feed(&copy, original, batch(at: 7), end: 8)
        #expect(appended.map(\.baseOffset) == [7] && copy.failure == nil)
    }

    @Test func `a new copy does not compare an empty batch that the mirror has written`() throws {
        let empty = RecordBatchBuilder.emptyBatch(at: 6, leaderEpoch: 3, timestamp: 1)
        let copy = try copy(after: empty)
        #expect(copy.nextFetch(leaderEpoch: 3).offset == 7)
    }

    @Test func `a different last batch fails the copy even if an earlier batch was compacted`()
        throws
    {
        var copy = try copy(after: batch(at: 4))
        let compacted = RecordBatchBuilder.emptyBatch(try RecordBatchHeader(batch(at: 5)))
        try feed(&copy, batch(at: 4), compacted, end: 6)
        try feed(&copy, batch(at: 8), end: 9)
        copy.requireComparison()
        try feed(&copy, batch(at: 8, value: "other"), end: 9)
        #expect(copy.failure?.contains("lost or rewritten") == true)
    }

    @Test
    func
        `a source that has lost exactly the last record is detected by a fetch at the end of the copy`()
        throws
    {
        var copy = try copy(after: batch(at: 4))
        try feed(&copy, end: 4)
        #expect(copy.generation == nil && copy.nextFetch(leaderEpoch: 3).offset == 5)
        skip(&copy, to: 0)
        #expect(copy.failure?.contains("has lost records") == true)
    }

    @Test func `a last batch that the source has deleted is not compared`() throws {
        var copy = try copy(after: batch(at: 4))
        skip(&copy, to: 5)
        let appended = try feed(&copy, batch(at: 5), end: 6)
        #expect(appended.count == 1 && copy.failure == nil && copy.warning == nil)
    }

    @Test(arguments: [false, true])
    func `records that the source deleted before they were copied fail the copy`(isLogEmpty: Bool)
        throws
    {
        var (copy, rules) = (try copy(after: batch(at: 4)), Self.strict)
        rules.isLogEmpty = isLogEmpty
        skip(&copy, to: 9, rules: rules)
        #expect(copy.failure == "The source deleted the offsets 5 to 8 before they were copied.")
    }

    @Test func `an empty source log with a start offset gives the copy the same end offset`() throws
    {
        var copy = PartitionCopy(TopicPartition("t", 0), from: .init(), caughtUpTime: 0, seed: 1)
        let rules = PartitionCopy.GapRules(
            tombstoneRetention: .zero, isInitialCopy: true, isLogEmpty: true)
        skip(&copy, to: 1_000, rules: rules)
        let appended = try feed(&copy, end: 1_000, rules: rules)
        #expect(appended.map(\.nextOffset) == [1_000] && appended[0].recordCount == 0)
        #expect(copy.warning == nil && copy.generation != nil)
    }

    @Test
    func
        `a purged repartition topic continues, and aborts the transaction whose marker was deleted`()
        throws
    {
        let open = TransactionPart(of: 7, epoch: 0, offsets: 4..<5)
        var copy = try copy(
            after: batch(at: 4, producer: 7), topic: "app-repartition", open: [open])
        skip(&copy, to: 9)
        // The log start offset lies inside the batch.
        let appended = try feed(&copy, batch(at: 8, count: 2), end: 10)
        #expect(appended.map(\.baseOffset) == [5, 8] && appended[0].isControl)
        #expect(copy.failure == nil && copy.transactions.isEmpty)
    }

    @Test(arguments: [
        (Int64(1_999), Int64(10_000), false), (2_000, 10_000, true), (100, 100, true),
    ])
    func `a compacted gap after a long lag joins no cut until its check has passed`(
        lag: Int64, retention: Int64, needsCheck: Bool
    ) throws {
        var (copy, rules) = (try copy(after: batch(at: 4)), Self.strict)
        rules.tombstoneRetention = .milliseconds(retention)
        try feed(&copy, batch(at: 4), batch(at: 8), end: 9, at: Timestamp(lag), rules: rules)
        #expect((copy.generation == nil) == needsCheck)
        try copy.check?.compare([], with: [], upTo: 9, highWatermark: 9)
        copy.concludeCheck()
        #expect(copy.generation != nil)
    }

    @Test(arguments: [(Offset(4), false), (9, true)])
    func `a transaction that the source has ended inside a compacted gap fails the copy`(
        stable: Offset, fails: Bool
    ) throws {
        let (last, open) = (
            try batch(at: 4, producer: 7), TransactionPart(of: 7, epoch: 0, offsets: 4..<5)
        )
        var copy = try copy(after: last, open: [open])
        try feed(&copy, last, batch(at: 8), end: 9, at: 5_000, stable: stable)
        #expect((copy.failure != nil) == fails)
    }

    @Test func `a compacted gap invalidates the pending attempts to find a cut`() throws {
        var copy = try copy(after: batch(at: 4))
        try feed(&copy, batch(at: 4), end: 5)
        let generation = copy.generation
        try feed(&copy, batch(at: 5), end: 6)
        #expect(copy.generation == generation)
        try feed(&copy, batch(at: 7), end: 8)
        #expect(copy.generation != generation)
    }

    @Test
    func `a copy that never reaches the newest high watermark still advances its caught-up time`()
        throws
    {
        var copy = try copy(after: batch(at: 4))
        try feed(&copy, batch(at: 4), end: 6, at: 100)
        #expect(copy.caughtUpTime == 0)
        try feed(&copy, batch(at: 5), end: 9, at: 200)
        #expect(copy.caughtUpTime == 100)
    }

    @Test func `the caught-up time of a lagging copy advances with each earlier high watermark`()
        throws
    {
        var copy = try copy(after: batch(at: 4))
        try feed(&copy, batch(at: 4), end: 7, at: 1_000)
        try feed(&copy, batch(at: 5), end: 8, at: 2_000)
        #expect(!copy.isLagMeasured)
        try feed(&copy, batch(at: 6), end: 20, at: 3_000)
        try feed(&copy, batch(at: 7), end: 30, at: 4_000)
        #expect(copy.isLagMeasured && copy.caughtUpTime == 2_000)
    }

    @Test func `a copy keeps a finished transaction until a cut has passed its marker`() throws {
        var copy = try copy(after: batch(at: 4))
        let marker = RecordBatchBuilder.endTransaction(
            EndTransactionMarker(isCommit: true, coordinatorEpoch: 0), producerID: 7,
            producerEpoch: 0, timestamp: 1, offset: 6, leaderEpoch: 3)
        try feed(&copy, batch(at: 4), batch(at: 5, producer: 7), marker, end: 7)
        copy.forgetTransactions(endingBelow: 6)
        #expect(copy.transactions.map(\.markerOffset) == [6])
        copy.forgetTransactions(endingBelow: 7)
        #expect(copy.transactions.isEmpty)
    }
}

import Bytes
import Model
import Records
import Testing

@testable import BackupCore

/// The comparison with the leader's log after the backup has copied its last batch in the compacted form.
struct CompactedLastBatchTests {
    private func batch(
        _ offsets: Range<Int64> = 0..<2, producer: Int64 = 7, epoch: Int16 = 0, sequence: Int32 = 0
    ) throws -> SharedBytes {
        var options = RecordBatchBuilder.Options()
        (options.baseOffset, options.producerID) = (
            Offset(offsets.lowerBound), ProducerID(producer)
        )
        (options.producerEpoch, options.baseSequence) = (epoch, sequence)
        var batch = RecordBatchBuilder(options)
        for _ in offsets { batch.append(timestamp: Timestamp(0), key: nil, value: .empty) }
        return try batch.finish()
    }

    @Test func `only the original form of a compacted last batch counts as compaction`() throws {
        let compacted = RecordBatchBuilder.emptyBatch(try RecordBatchHeader(batch()))
        let progress = LogProgress(position: .zero, lastEpoch: .none, openTransactions: [])
        var tracker = LogTracker(TopicPartition("t", 0), progress: progress, lastBatch: nil)
        _ = try tracker.read(compacted)
        #expect(try tracker.compare(with: compacted) == .equal)
        #expect(try tracker.compare(with: batch()) == .compacted)
        let otherBatches = try [
            batch(1..<2), batch(0..<3), batch(producer: 8), batch(epoch: 1), batch(sequence: 2),
        ]
        for other in otherBatches { #expect(try tracker.compare(with: other) == .different) }
    }

    @Test func `the fingerprint of a compacted batch equals its decoded form`() throws {
        let compacted = RecordBatchBuilder.emptyBatch(try RecordBatchHeader(batch()))
        let fingerprint = BatchFingerprint(try RecordBatchHeader(compacted))
        var writer = ByteWriter()
        fingerprint.encode(to: &writer)
        var reader = ByteReader(writer.finish())
        let decoded = try BatchFingerprint(from: &reader)
        #expect(Set([fingerprint, decoded]).count == 1)
    }

    /// Returns a history whose restore point ends with a batch that compaction has rewritten.
    private func historyWithCompactedLastBatch() throws -> RandomHistory {
        let history = RandomHistory(seed: 1)
        for key in 1...3 { history.source.append(key: key, to: "a") }
        let last = try #require(history.source.logs["a"]?.records.last)
        history.source.logs["a"]?.rewritten = [last]
        try history.takePoint()
        return history
    }

    @Test(arguments: [false, true])
    func `a new leader with the original form of the last copied batch causes no loss`(
        startsChain: Bool
    ) throws {
        let history = try historyWithCompactedLastBatch()
        history.source.logs["a"]?.rewritten = []
        history.source.logs["a"]?.leaderEpoch += 1
        // The new record makes the backup send a probe for the last batch of the earlier copy.
        history.source.append(key: 4, to: "a")
        if startsChain { history.startChain() }
        try history.heal()
        #expect(try history.checkRestore() == [])
    }

    @Test(arguments: [false, true], [false, true])
    func `a rewind that replaces a compacted last batch is a loss`(
        restartsBackup: Bool, startsChain: Bool
    ) throws {
        let history = try historyWithCompactedLastBatch()
        history.source.logs["a"]?.records.removeLast()
        for key in 4...5 { history.source.append(key: key, to: "a") }
        history.source.connectionCount += 1
        if restartsBackup { history.restartBackup() }
        if startsChain { history.startChain() }
        try history.heal()
        #expect(try history.restore().verdict.losses.map(\.kind) == [.rewound])
    }
}

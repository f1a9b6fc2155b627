import Bytes
import Model
import Records
import Testing

@testable import BackupCore

/// The detection of a rewind after compaction has removed the last copied batch from the leader's log.
struct CompactedRewindTests {
    /// The key that ends each history, and whose records compaction therefore removes.
    private static let frequentKey = -1

    /// Writes random values and tombstones for `keyCount` keys, followed by records of the frequent key.
    private func write(_ history: RandomHistory, keyCount: Int, frequentCount: Int) {
        for _ in 0..<history.number(0...keyCount) {
            history.source.append(
                key: history.number(1...keyCount), isTombstone: history.number(0...4) == 0, to: "a")
        }
        for _ in 0..<frequentCount { history.source.append(key: Self.frequentKey, to: "a") }
    }

    /// Compacts the log, interrupts the backup in a random way, and returns the losses of the next complete point.
    private func losses(afterCompacting history: RandomHistory, expiresTombstones: Bool) throws
        -> [BackupTimeline.Event.Kind]
    {
        history.second += expiresTombstones ? 25 * 3_600 : 600
        history.source.logs["a"]?.compact(removingTombstones: expiresTombstones)
        history.source.connectionCount += 1
        if history.number(0...1) == 0 { history.restartBackup() }
        if history.number(0...1) == 0 { history.startChain() }
        if history.number(0...2) == 0 {
            history.source.setOffline("a", true)
            try history.takePoint()
            history.number(0...1) == 0 ? history.restartBackup() : history.startChain()
        }
        if history.seed % 2 == 0 { _ = try history.runCopyPass(hasSettings: false) }
        try history.heal()
        return try history.restore().verdict.losses.map(\.kind)
    }

    @Test(arguments: [false, true])
    func `a rewind that loses the value of a key is a loss although the last batch is compacted`(
        expiresTombstones: Bool
    ) throws {
        var lossCount = 0
        for seed in UInt64(1)...40 {
            let history = RandomHistory(seed: seed)
            write(history, keyCount: 8, frequentCount: 1)
            let snapshot = history.source.logs["a"]
            write(history, keyCount: 8, frequentCount: 2)
            try history.takePoint()
            let copied = try #require(history.source.logs["a"])
            history.source.logs["a"] = snapshot
            write(history, keyCount: 2, frequentCount: 12)
            let found = try losses(afterCompacting: history, expiresTombstones: expiresTombstones)
            let current = try #require(history.source.logs["a"]).newestRecords
            // An absent key can also result from a tombstone that has expired.
            let hasLostValue = copied.newestRecords.contains { key, record in
                !copied.tombstones.contains(record)
                    && (current[key].map { $0 < record } ?? !expiresTombstones)
            }
            guard hasLostValue else { continue }
            lossCount += 1
            #expect(found == [.rewound], "seed \(seed)")
        }
        #expect(lossCount >= 10)
    }

    @Test(arguments: [false, true])
    func `compaction without a rewind is not a loss`(expiresTombstones: Bool) throws {
        for seed in UInt64(1)...20 {
            let history = RandomHistory(seed: seed)
            for _ in 0..<3 {
                write(history, keyCount: 2 * KeySample.keysMax, frequentCount: 2)
                let found = try losses(
                    afterCompacting: history, expiresTombstones: expiresTombstones)
                #expect(found == [], "seed \(seed)")
            }
        }
    }

    private func batch(keys: Range<Int64>, isTransactional: Bool = false) throws -> SharedBytes {
        var options = RecordBatchBuilder.Options()
        options.baseOffset = Offset(keys.lowerBound)
        if isTransactional { (options.isTransactional, options.producerID) = (true, ProducerID(7)) }
        var batch = RecordBatchBuilder(options)
        for key in keys {
            batch.append(timestamp: Timestamp(0), key: SharedBytes(utf8: "\(key)"), value: .empty)
        }
        return try batch.finish()
    }

    /// Returns true if a new copy without records reveals a rewind.
    private func revealsRewind(after earlier: KeySample, logStart: Offset = .zero) -> Bool {
        KeySample(replacing: earlier, readTime: Timestamp(0))
            .revealsRewind(logStart: logStart, tombstoneRetention: .hours(1), now: Timestamp(1))
    }

    @Test(arguments: [nil, false, true])
    func `a new copy must have the value of a transaction only if the transaction has committed`(
        isCommit: Bool?
    ) throws {
        var sample = KeySample()
        sample.add(try batch(keys: 0..<1, isTransactional: true))
        if let isCommit {
            sample.add(
                RecordBatchBuilder.endTransaction(
                    EndTransactionMarker(isCommit: isCommit, coordinatorEpoch: 0),
                    producerID: ProducerID(7), producerEpoch: 0, timestamp: .none))
        }
        #expect(revealsRewind(after: sample) == (isCommit == true))
    }

    @Test func `a new copy must have only the newest keys that are above the log start offset`()
        throws
    {
        var sample = KeySample()
        sample.add(try batch(keys: 0..<100))
        #expect(sample.newest.map(\.offset.rawValue) == Array(84..<100))
        let results = [99, 100].map { revealsRewind(after: sample, logStart: Offset($0)) }
        #expect(results == [true, false])
    }
}

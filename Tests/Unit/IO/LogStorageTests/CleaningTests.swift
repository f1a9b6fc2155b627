import Bytes
import Compression
import LogCompaction
import LogDirectories
import Model
import ProducerState
import Records
import TestSupport
import Testing

@testable import LogStorage

/// Returns the compaction resources that these tests use.
func cleanerResources(bytes: Int = 1 << 20) -> CleanerResources {
    CleanerResources(mapBytes: bytes, loadFactor: 0.9, secret: (1, 2))
}

/// A record of a compacted topic. A nil value is a tombstone.
struct KeyValue: Equatable {
    let offset: Offset
    let key: String
    let value: String?
}

extension TestLog {
    /// Appends one batch of keyed records.
    mutating func append(
        _ records: [(String, String?)], codec: CompressionCodec = .none, time: Int64 = 1000,
        producer: ProducerID = .none, sequence: Int32 = -1, transactional: Bool = false,
        epoch: LeaderEpoch = 0
    ) throws {
        var options = RecordBatchBuilder.Options()
        options.compression = codec
        options.producerID = producer
        options.producerEpoch = producer == .none ? -1 : 0
        options.baseSequence = sequence
        options.isTransactional = transactional
        var builder = RecordBatchBuilder(options)
        for (key, value) in records {
            builder.append(
                timestamp: Timestamp(time), key: SharedBytes(utf8: key),
                value: value.map { SharedBytes(utf8: $0) })
        }
        var batch = try RecordBatchView(try builder.finish())
        _ = try log.appendNew(&batch, epoch: epoch, now: Timestamp(time))
    }

    mutating func end(
        _ producer: ProducerID, isCommit: Bool, time: Int64 = 1000
    ) throws {
        let marker = EndTransactionMarker(isCommit: isCommit, coordinatorEpoch: 0)
        var batch = try RecordBatchView(
            RecordBatchBuilder.endTransaction(
                marker, producerID: producer, producerEpoch: 0, timestamp: Timestamp(time)))
        _ = try log.append(&batch, epoch: 0, origin: .coordinator, now: Timestamp(time))
    }

    /// Rolls the active segment and takes a checkpoint, so that all earlier records can be compacted.
    mutating func close(epoch: LeaderEpoch = 0) throws {
        try log.roll(now: 1000)
        try append([("last", "x")], epoch: epoch)
        log.highWatermarkAdvanced(to: log.logEndOffset)
        try checkpoint()
        log.recoveryPointWritten(log.recoveryPoint)
    }

    func logToClean(_ rules: CleanerConfig = CleanerConfig(), at now: Int64) throws
        -> LogToClean?
    {
        try log.logToClean(
            rules, lastStableOffset: log.lastStableOffset(highWatermark: log.logEndOffset),
            now: Timestamp(now))
    }

    /// Runs a compaction to completion. Returns nil if there is nothing to compact.
    @discardableResult
    mutating func clean(
        _ rules: CleanerConfig = CleanerConfig(), at now: Int64 = 2000, bytes: Int = 1 << 20
    ) throws -> CleanerStats? {
        guard let logToClean = try logToClean(rules, at: now) else { return nil }
        let job = try log.beginCleaning(
            logToClean, rules, cleanerResources(bytes: bytes), now: Timestamp(now))
        while true {
            let progress: SegmentRewriteJob.Progress
            do {
                progress = try job.step()
            } catch {
                try log.cleaningFailed(job)
                try job.discard()
                throw error
            }
            switch progress {
            case .inProgress: continue
            case .ready(let group, _):
                try log.replaceSegments(group, of: job, now: Timestamp(now))?.perform(on: system)
            case .done(let outcome):
                log.cleaningEnded(job, outcome)
                saved.cleanedUpTo = log.cleanedUpTo
                return outcome
            case .closed: return nil
            }
        }
    }

    /// Reads all data records in the log, as a consumer would.
    func contents() throws -> [KeyValue] {
        var offset = log.logStartOffset
        var found: [KeyValue] = []
        while offset < log.logEndOffset {
            let slice = try log.read(
                from: offset, upTo: log.logEndOffset, maxBytes: 500, minOneBatch: true)
            if slice.isEmpty { break }
            var batches = RecordBatchSequence(try slice.load())
            while let batch = try batches.next() {
                try batch.checkCRC()
                offset = batch.nextOffset
                guard !batch.isControl else { continue }
                var records = try batch.records()
                while let record = try records.next() {
                    found.append(
                        KeyValue(
                            offset: record.offset, key: record.key?.utf8 ?? "",
                            value: record.value?.utf8))
                }
            }
        }
        return found
    }

    func headers() throws -> [RecordBatchHeader] { try readAll() }
}

@Suite("Log compaction")
struct CleaningTests {
    @Test(arguments: [CompressionCodec.none, .gzip, .snappy, .lz4, .zstd])
    func `compaction keeps the latest record of each key at its offset, for every codec`(
        codec: CompressionCodec
    ) throws {
        var test = try TestLog()
        try test.append([("a", "1"), ("b", "1"), ("a", "2")], codec: codec)
        try test.append([("c", "1"), ("b", "2")], codec: codec)
        try test.log.roll(now: 0)
        try test.append([("a", "3")], codec: codec)
        try test.close()
        let expected = [
            KeyValue(offset: 3, key: "c", value: "1"), KeyValue(offset: 4, key: "b", value: "2"),
            KeyValue(offset: 5, key: "a", value: "3"), KeyValue(offset: 6, key: "last", value: "x"),
        ]
        let outcome = try #require(try test.clean())
        #expect(outcome.cleanedUpTo == 6)
        #expect(outcome.keys == 3)
        #expect(try test.contents() == expected)
        #expect(test.log.segmentCount == 2)
        for keepsEverything in [true, false] {
            try test.crashAndStart(keepEverything: keepsEverything)
            #expect(try test.contents() == expected)
        }
        try test.stopAndStart()
        #expect(try test.contents() == expected)
        let names = test.system.names(TestLog.directory)
        #expect(names.allSatisfy { !$0.hasSuffix(".cleaned") && !$0.hasSuffix(".swap") })
        #expect(try test.clean() == nil)
    }

    @Test
    func `compaction sets a tombstone's delete horizon once and keeps the tombstone until then`()
        throws
    {
        var rules = CleanerConfig()
        rules.deleteRetention = .milliseconds(500)
        rules.minCleanableRatio = 0
        var test = try TestLog()
        try test.append([("a", "1"), ("b", "1")])
        try test.append([("a", nil)])
        try test.close()
        try test.clean(rules, at: 2000)
        #expect(try test.contents().map(\.key) == ["b", "a", "last"])
        #expect(try test.headers()[1].deleteHorizon == 2500)
        #expect(try test.headers()[1].maxTimestamp == 1000)
        try test.close()
        try test.clean(rules, at: 2499)
        #expect(try test.contents().map(\.key) == ["b", "a", "last", "last"])
        #expect(try test.headers()[1].deleteHorizon == 2500)
        try test.close()
        try test.clean(rules, at: 2500)
        #expect(try test.contents().map(\.key) == ["b", "last", "last"])
    }

    @Test func `compaction removes aborted records first and their abort markers in a later pass`()
        throws
    {
        var rules = CleanerConfig()
        rules.deleteRetention = .milliseconds(500)
        var test = try TestLog()
        try test.append([("a", "kept")], producer: 1, sequence: 0, transactional: true)
        try test.append([("b", "gone")], producer: 2, sequence: 0, transactional: true)
        try test.end(1, isCommit: true)
        try test.end(2, isCommit: false)
        try test.append([("a", "aborted")], producer: 3, sequence: 0, transactional: true)
        try test.end(3, isCommit: false)
        // Append newer batches, so that the old ones are not retained for their sequence numbers.
        for producer in [1, 2, 3] as [ProducerID] {
            try test.append([("p\(producer.rawValue)", "x")], producer: producer, sequence: 1)
        }
        try test.close()
        try test.clean(rules, at: 2000)
        #expect(try test.contents().map(\.value) == ["kept", "x", "x", "x", "x"])
        // The markers and their transaction index entries stay until no records of their transactions remain.
        func horizons() throws -> [Timestamp?] {
            try test.headers().filter(\.isControl).map(\.deleteHorizon)
        }
        #expect(try horizons() == [nil, nil, nil])
        #expect(try test.log.abortedTransactions(from: 0, to: 100).count == 2)
        try test.close()
        try test.clean(rules, at: 2000)
        #expect(try test.log.abortedTransactions(from: 0, to: 100).isEmpty)
        #expect(try horizons() == [nil, 2500, 2500])
        try test.close()
        try test.clean(rules, at: 3000)
        #expect(try test.headers().filter(\.isControl).map(\.baseOffset) == [2])
        #expect(try test.contents().first?.value == "kept")
    }

    @Test
    func
        `compaction keeps a key's committed value when a later write of that key was aborted`()
        throws
    {
        var test = try TestLog()
        try test.append([("a", "kept")])
        try test.append([("a", "aborted")], producer: 1, sequence: 0, transactional: true)
        try test.log.roll(now: 1000)
        // The marker goes into the active segment, which is not compacted.
        try test.end(1, isCommit: false)
        test.log.highWatermarkAdvanced(to: test.log.logEndOffset)
        try test.checkpoint()
        test.log.recoveryPointWritten(test.log.recoveryPoint)
        try test.clean()
        #expect(try test.contents().map(\.value) == ["kept"])
        #expect(try test.log.abortedTransactions(from: 0, to: 3).count == 1)
    }

    @Test
    func `compaction removes superseded records of a producer that aborted an earlier transaction`()
        throws
    {
        var test = try TestLog()
        try test.append([("a", "aborted")], producer: 1, sequence: 0, transactional: true)
        try test.end(1, isCommit: false)
        try test.close()
        try test.clean()
        for value in [1, 2, 3] as [Int32] {
            try test.append(
                [("a", "\(value)")], producer: 1, sequence: value, transactional: true)
            try test.end(1, isCommit: true)
        }
        try test.close()
        try test.clean()
        #expect(try test.contents().filter { $0.key == "a" }.map(\.value) == ["3"])
    }

    @Test func `compaction stops at the first offset of an open transaction`() throws {
        var test = try TestLog()
        try test.append([("a", "1")])
        try test.log.roll(now: 0)
        try test.append([("a", "2")], producer: 1, sequence: 0, transactional: true)
        try test.log.roll(now: 0)
        try test.append([("a", "3")])
        try test.close()
        #expect(try test.logToClean(at: 2000)?.end == 1)
        try test.end(1, isCommit: true)
        test.log.highWatermarkAdvanced(to: test.log.logEndOffset)
        #expect(try test.logToClean(at: 2000)?.end == 3)
    }

    @Test func `compaction keeps the last batch of an idempotent producer as an empty batch`()
        throws
    {
        var test = try TestLog()
        try test.append([("a", "1")], producer: 7, sequence: 0)
        try test.append([("a", "2")])
        try test.close()
        try test.clean()
        #expect(try test.contents().map(\.value) == ["2", "x"])
        let first = try test.headers()[0]
        #expect(first.recordCount == 0)
        #expect(first.producerID == 7)
        #expect(first.lastSequence == 0)
        test.log = try TestLog.open(test.system, test.configuration, test.saved)
        #expect(test.log.producers?.entry(7)?.lastSequence == 0)
    }

    @Test
    func
        `segments emptied by compaction do not expire early and are merged by the next compaction`()
        throws
    {
        var configuration = LogConfiguration()
        configuration.segmentBytes = 100
        configuration.retentionAge = .seconds(10)
        var test = try TestLog(configuration)
        for value in ["1", "2", "3"] { try test.append([("a", value)], time: 5000) }
        try test.close()
        try test.clean()
        #expect(test.log.segmentCount == 4)
        #expect(try test.log.deleteOldSegments(highWatermark: 4, now: 6000) == nil)
        #expect(test.log.logStartOffset == 0)
        try test.append([("b", "1")], time: 5000)
        try test.close()
        try test.clean()
        #expect(test.log.segmentCount < 5)
        #expect(test.log.logStartOffset == 0)
        // Empty segments are deleted together with the expired segment that follows them.
        #expect(try test.log.deleteOldSegments(highWatermark: 6, now: 16_000) != nil)
        #expect(test.log.logStartOffset > 2)
    }

    @Test func `compaction honours the minimum and maximum compaction lag`() throws {
        var rules = CleanerConfig()
        rules.minCompactionLag = .milliseconds(500)
        var test = try TestLog()
        try test.append([("a", "1")], time: 1000)
        try test.close()
        #expect(try test.logToClean(rules, at: 1400) == nil)
        #expect(try test.logToClean(rules, at: 1500)?.end == 1)
        rules.minCompactionLag = .zero
        rules.minCleanableRatio = 1
        #expect(try test.logToClean(rules, at: 1500)?.isDue(rules) == false)
        rules.maxCompactionLag = .milliseconds(400)
        #expect(try test.logToClean(rules, at: 1500)?.isDue(rules) == true)
    }

    @Test func `compaction takes several passes when the offset map is too small for all keys`()
        throws
    {
        var test = try TestLog()
        for value in 0..<4 {
            for block in 0..<10 {
                try test.append((0..<100).map { ("k\(block * 100 + $0)", "\(value)") })
            }
            try test.log.roll(now: 0)
        }
        try test.close()
        let first = try #require(try test.clean(bytes: 0))
        #expect(first.keys == 921)
        #expect(first.cleanedUpTo == 921)
        var rules = CleanerConfig()
        rules.minCleanableRatio = 0
        var rounds = 1
        while try test.clean(rules, bytes: 0) != nil { rounds += 1 }
        #expect(rounds < 12)
        #expect(try test.contents().count == 1001)
        #expect(try test.contents().dropLast().allSatisfy { $0.value == "3" })
    }

    @Test
    func `a compacted log with offset gaps is recovered intact when its checkpoints are corrupt`()
        throws
    {
        var test = try TestLog()
        // Compaction removes the first segment's last records, which leaves an offset gap before the second.
        try test.append([("a", "1"), ("b", "1"), ("c", "1")])
        try test.append([("b", "2"), ("c", "2")])
        try test.log.roll(now: 0)
        try test.append([("b", "3"), ("c", "3")])
        test.configuration.segmentBytes = 100
        test.log.configuration = test.configuration
        try test.close()
        try test.clean()
        #expect(test.log.segmentCount == 3)
        let expected = try test.contents()
        #expect(expected.map(\.offset) == [0, 5, 6, 7])
        test.system.crash()
        test.log = try TestLog.open(test.system, test.configuration, LogCheckpointState())
        #expect(try test.contents() == expected)
    }

    @Test func `the minimum compaction lag uses the file time when records have no timestamp`()
        throws
    {
        var rules = CleanerConfig()
        rules.minCompactionLag = .milliseconds(500)
        var test = try TestLog()
        test.system.now = 5000
        try test.append([("a", "1")], time: -1)
        try test.close()
        #expect(try test.logToClean(rules, at: 5499) == nil)
        #expect(try test.logToClean(rules, at: 5500)?.end == 1)
    }

    @Test func `the key hashes that compaction uses match the SipHash reference vectors`() {
        let secret = KeyFingerprint.Secret(
            first: 0x0706_0504_0302_0100, second: 0x0f0e_0d0c_0b0a_0908)
        let empty = KeyFingerprint(of: .empty, secret)
        #expect(empty.low == 0xe6a8_25ba_047f_81a3)
        #expect(empty.high == 0x9302_55c7_1472_f66d)
        let one = KeyFingerprint(of: SharedBytes([0]), secret)
        #expect(one.low == 0x44af_996b_d8c1_87da)
        #expect(one.high == 0x45fc_229b_1159_7634)
        let seen = (0..<40).map {
            KeyFingerprint(of: SharedBytes([UInt8](repeating: 9, count: $0)), secret)
        }
        #expect(Set(seen).count == 40)
    }
}

import Bytes
import Compression
import Model
import TestSupport
import Testing

@testable import Records

@Suite("BatchValidator")
struct BatchValidatorTests {
    static let now: Timestamp = 1_700_000_000_100
    var rules = BatchValidationConfig()

    /// Validates a copy of the payload, because validation modifies it in place.
    func validate(_ payload: SharedBytes) throws(BatchRejection) -> ValidatedBatch {
        try BatchValidator.validate(payload.detached(), rules: rules, now: Self.now)
    }

    func rejection(_ payload: SharedBytes) -> BatchRejection? {
        do { _ = try validate(payload) } catch { return error }
        return nil
    }

    @Test(arguments: GoldenBatches.all + GoldenBatches.librdkafka)
    func `batches from real clients pass validation unchanged`(payload: SharedBytes) throws {
        let valid = try validate(payload)
        #expect(valid.batch.bytes == payload)
        #expect(valid.maxTimestamp == 1_700_000_000_005)
        #expect(valid.maxTimestampOffsetDelta == 1)
        #expect(!valid.isRecompressed)
        #expect((valid.decompressedBytes > 0) == (valid.batch.compression != .none))
    }

    @Test(arguments: GoldenBatches.all)
    func `validation sets the log append time in place without copying the batch`(
        payload: SharedBytes
    ) throws {
        let frame = payload.detached()
        var rules = BatchValidationConfig()
        rules.timestampType = .logAppendTime
        var valid = try BatchValidator.validate(frame, rules: rules, now: Self.now)
        valid.batch.stamp(baseOffset: 9)
        valid.batch.stamp(partitionLeaderEpoch: 2)
        let seen = try RecordBatchView(frame)
        #expect(seen.header == valid.batch.header)
        #expect(seen.isCRCValid() && seen.timestampType == .logAppendTime)
        #expect(seen.maxTimestamp == Self.now && valid.maxTimestamp == Self.now)
        #expect(try records(seen).map(\.timestamp) == [Self.now, Self.now, Self.now])
    }

    @Test func `validation corrects a wrong maximum timestamp`() throws {
        let forgery = forged(GoldenBatches.plain) { $0[42] ^= 0x7f }
        let valid = try validate(forgery)
        #expect(valid.batch.bytes == GoldenBatches.plain)
    }

    @Test func `a produce payload must contain exactly one batch`() {
        #expect(rejection(.empty) == .noBatch)
        let two = SharedBytes(GoldenBatches.plain.array + GoldenBatches.gzip.array)
        #expect(rejection(two) == .moreThanOneBatch)
        #expect(rejection(SharedBytes(GoldenBatches.plain.array + [0])) == .moreThanOneBatch)
        #expect(rejection(two)?.errorCode == .invalidRecord)
    }

    @Test func `a batch with a magic other than 2 is rejected`() {
        for magic in [0, 1, 3] as [UInt8] {
            let old = forged(GoldenBatches.plain) { $0[16] = magic }
            #expect(rejection(old) == .malformed(.unsupportedMagic(Int8(magic))))
            #expect(rejection(old)?.errorCode == (magic < 2 ? .invalidRecord : .corruptMessage))
        }
        // A message of format 1 with one byte.
        let small = SharedBytes(
            [UInt8](repeating: 0, count: 11) + [23, 1, 2, 3, 4, 1]
                + [UInt8](repeating: 0, count: 9) + [255, 255, 255, 255, 0, 0, 0, 1, 7])
        #expect(rejection(small)?.errorCode == .invalidRecord)
    }

    @Test func `an invalid batch header gives CORRUPT_MESSAGE only if the CRC is wrong`() {
        for index in 17..<GoldenBatches.lz4.count {
            var bytes = GoldenBatches.lz4.array
            bytes[index] ^= 0x04
            let found = rejection(SharedBytes(bytes))
            #expect(
                found?.errorCode == .corruptMessage, "byte \(index): \(String(describing: found))")
        }
        let codec = forged(GoldenBatches.plain) { $0[22] = 7 }
        #expect(rejection(codec)?.errorCode == .unsupportedCompressionType)
        let count = forged(GoldenBatches.plain) { $0[57] = 0xff }
        #expect(rejection(count)?.errorCode == .invalidRecord)
    }

    @Test func `a batch with a non-zero base offset or an inconsistent record count is rejected`() {
        let placed = forged(GoldenBatches.plain) { $0[7] = 5 }
        #expect(rejection(placed) == .baseOffsetNotZero(5))
        let gap = forged(GoldenBatches.plain) { $0[26] = 3 }
        #expect(rejection(gap) == .inconsistentCount(records: 3, lastOffsetDelta: 3))
        let none = forged(GoldenBatches.plain) { $0[60] = 0 }
        #expect(rejection(none) == .inconsistentCount(records: 0, lastOffsetDelta: 2))
    }

    @Test func `a control batch from a producer is rejected`() {
        let control = forged(GoldenBatches.plain) { $0[22] |= 0x20 }
        #expect(rejection(control) == .controlBatch)
    }

    @Test func `validation clears the delete horizon bit and unassigned attribute bits`() throws {
        let horizon = forged(GoldenBatches.plain) { $0[22] |= 0x40 }
        #expect(try validate(horizon).batch.bytes == GoldenBatches.plain)
        let future = forged(GoldenBatches.gzip) { $0[21] = 0x01 }
        #expect(try validate(future).batch.bytes == GoldenBatches.gzip)
    }

    @Test(arguments: CompressionCodec.allCases, [0, -7, 100_000] as [Int32])
    mutating func `validation renumbers records that all have the same offset delta`(
        codec: CompressionCodec, delta: Int32
    ) throws {
        // From the 65th record on the correct delta takes two bytes.
        var options = RecordBatchBuilder.Options()
        options.compression = codec
        var builder = RecordBatchBuilder(options)
        var writer = ByteWriter(capacity: 1024)
        for number in 0..<200 as Range<UInt8> {
            builder.append(timestamp: Self.now, key: nil, value: SharedBytes([number]))
            writer.varint(Int32(6 + ByteWriter.sizeOfVarint(delta)))
            writer.zeros(2)
            writer.varint(delta)
            writer.bytes(SharedBytes([1, 2, number, 0]))
        }
        let expected = try RecordBatchView(builder.finish())
        let sent = expected.header.batch(with: try codec.compress(writer.finish()))
        if codec == .none { rules.sizeMax = sent.count }
        let stored = try validate(sent).batch
        #expect(stored.isCRCValid() && stored.compression == codec)
        #expect(try records(stored) == records(expected))
    }

    @Test func `a batch with a producer id must have an epoch and a sequence number`() {
        #expect(rejection(GoldenBatches.transactional) == nil)
        let sequence = forged(GoldenBatches.transactional) { $0[53] = 0xff }
        #expect(rejection(sequence)?.errorCode == .invalidRecord)
        let epoch = forged(GoldenBatches.transactional) { $0[51] = 0xff }
        #expect(
            rejection(epoch) == .incompleteProducer(epoch: -253, sequence: 2_147_483_646))
    }

    @Test mutating func `zstd is rejected if the request version does not support it`() {
        rules.isZstdAllowed = false
        #expect(rejection(GoldenBatches.zstd) == .zstdNotAllowed)
        #expect(rejection(GoldenBatches.zstd)?.errorCode == .unsupportedCompressionType)
        #expect(rejection(GoldenBatches.lz4) == nil)
    }

    @Test mutating func `max.message.bytes applies both before and after recompression`() {
        rules.sizeMax = GoldenBatches.plain.count
        #expect(rejection(GoldenBatches.plain) == nil)
        rules.sizeMax -= 1
        #expect(
            rejection(GoldenBatches.plain)
                == .tooLarge(size: GoldenBatches.plain.count, max: rules.sizeMax))
        #expect(rejection(GoldenBatches.plain)?.errorCode == .messageTooLarge)
        #expect(rejection(GoldenBatches.zstd) == nil)
        rules.compressionPolicy = .recompressed(.none, level: nil)
        #expect(
            rejection(GoldenBatches.zstd)
                == .tooLarge(size: GoldenBatches.plain.count, max: rules.sizeMax),
            "the limit applies after recompression")
    }

    @Test mutating func `a batch larger than segment.bytes is rejected`() {
        rules.segmentBytes = GoldenBatches.plain.count
        #expect(rejection(GoldenBatches.plain) == nil)
        rules.segmentBytes -= 1
        #expect(rejection(GoldenBatches.plain)?.errorCode == .recordListTooLarge)
    }

    @Test mutating func `a batch that exceeds the decompression limit is rejected as too large`()
        throws
    {
        var options = RecordBatchBuilder.Options()
        options.compression = .zstd
        var builder = RecordBatchBuilder(options)
        builder.append(
            timestamp: Self.now, key: nil,
            value: SharedBytes([UInt8](repeating: 0, count: 5_000_000)))
        let bomb = try builder.finish()
        #expect(bomb.count < 10_000)
        rules.maxDecompressedBytes = 1_000_000
        #expect(rejection(bomb)?.errorCode == .messageTooLarge)
        rules.maxDecompressedBytes = 6_000_000
        #expect(rejection(bomb) == nil)
    }

    @Test(arguments: GoldenBatches.all)
    mutating func `records without a key are rejected for a compacted topic`(payload: SharedBytes) {
        rules.isCompacted = true
        let found = rejection(payload)
        #expect(found == .invalidRecords([RecordRejection(index: 1, reason: .missingKey)]))
        #expect(found?.errorCode == .invalidRecord)
        #expect(found?.recordRejections.count == 1)
    }

    @Test(arguments: GoldenBatches.all)
    mutating func `records with out-of-range timestamps are rejected`(payload: SharedBytes) {
        rules.timestampBeforeMax = .milliseconds(96)
        let low: Timestamp = 1_700_000_000_004
        let late = Timestamp(Self.now.rawValue + 3_600_000)
        let early = rejection(payload)
        #expect(
            early?.recordRejections == [
                RecordRejection(
                    index: 0,
                    reason: .timestampOutOfRange(1_700_000_000_000, allowed: low...late)),
                RecordRejection(
                    index: 2,
                    reason: .timestampOutOfRange(1_700_000_000_003, allowed: low...late)),
            ])
        #expect(early?.errorCode == .invalidTimestamp)
        rules.timestampBeforeMax = .milliseconds(100)
        #expect(rejection(payload) == nil)
        rules.timestampAfterMax = .milliseconds(-200)
        #expect(rejection(payload) == nil, "a negative range counts as none")
        rules.timestampType = .logAppendTime
        rules.timestampBeforeMax = .zero
        #expect(rejection(payload) == nil, "the log append time is always in range")
    }

    @Test
    mutating func `a LogAppendTime topic rejects batches that a producer marked LogAppendTime`() {
        let claimed = forged(GoldenBatches.plain) { $0[22] |= 0x08 }
        #expect(rejection(claimed) == nil, "treated as a create time, as in Kafka")
        rules.timestampType = .logAppendTime
        #expect(rejection(claimed)?.errorCode == .invalidTimestamp)
        #expect(rejection(claimed)?.recordRejections.map(\.index) == [0, 1, 2])
    }

    @Test mutating func `batch validation caps the number of invalid records that it reports`()
        throws
    {
        var builder = RecordBatchBuilder()
        for _ in 0..<500 { builder.append(timestamp: Self.now, key: nil, value: nil) }
        rules.isCompacted = true
        let found = rejection(try builder.finish())
        #expect(found?.recordRejections.count == BatchValidator.rejectionsMax)
    }

    @Test(arguments: GoldenBatches.all, CompressionCodec.allCases)
    mutating func `batches are recompressed to the topic codec`(
        payload: SharedBytes, codec: CompressionCodec
    ) throws {
        rules.compressionPolicy = .recompressed(codec, level: nil)
        let before = try RecordBatchView(payload)
        let valid = try validate(payload)
        #expect(valid.isRecompressed == (codec != before.compression))
        let after = valid.batch
        #expect(after.compression == codec && after.isCRCValid())
        #expect(after.recordCount == 3 && after.lastOffsetDelta == 2)
        #expect(try records(after) == records(before))
        if !valid.isRecompressed { #expect(after.bytes == payload) }
    }

    @Test mutating func `recompression preserves the producer id, epoch and sequence`() throws {
        rules.compressionPolicy = .recompressed(.zstd, level: 5)
        rules.timestampType = .logAppendTime
        let before = try RecordBatchView(GoldenBatches.transactional).header
        let after = try validate(GoldenBatches.transactional).batch
        #expect(after.producerID == before.producerID && after.isTransactional)
        #expect(after.producerEpoch == before.producerEpoch)
        #expect(after.baseSequence == before.baseSequence)
        #expect(after.timestampType == .logAppendTime && after.maxTimestamp == Self.now)
        #expect(after.isCRCValid())
    }

    @Test(arguments: GoldenBatches.all)
    func `records inside compressed batches are validated`(payload: SharedBytes) throws {
        let header = try RecordBatchView(payload).header
        let records = try RecordBatchView(payload).decompressed().array
        func rejection(_ change: (inout [UInt8]) -> Void) throws -> BatchRejection? {
            var array = records
            change(&array)
            let packed = try header.compression.compress(SharedBytes(array))
            return self.rejection(header.batch(with: packed))
        }
        #expect(try rejection { _ in } == nil)
        #expect(try rejection { $0[2] = 1 } == nil, "record attributes are ignored")
        #expect(try rejection { $0.append(0) } == .malformed(.trailingBytes(1)))
        #expect(try rejection { $0[4] = 2 } == nil, "a first offset of 1 is renumbered")
        #expect(try rejection { $0.removeLast() }?.errorCode == .invalidRecord)
        #expect(try rejection { $0[5] = 0x7f }?.errorCode == .invalidRecord, "a key of -64 bytes")
    }

    @Test mutating func `validating corrupt batches never traps and accepts only readable ones`() {
        var random = PRNG(seed: 467)
        let payloads = GoldenBatches.all + [GoldenBatches.transactional]
        for round in 0..<10_000 {
            let bytes = forged(payloads[random.nextInt(payloads.count)]) { array in
                for _ in 0..<random.nextInt(5) {
                    array[random.nextInt(array.count)] = UInt8(random.nextInt(256))
                }
            }
            rules.compressionPolicy =
                round % 2 == 0
                ? .asProduced
                : .recompressed(CompressionCodec.allCases[random.nextInt(5)], level: nil)
            rules.timestampAfterMax = .milliseconds(Int64.max)
            rules.isCompacted = random.nextInt(4) == 0
            do throws(BatchRejection) {
                let valid = try validate(bytes)
                #expect(valid.batch.isCRCValid())
                let kept = try? records(valid.batch)
                #expect(
                    kept?.map(\.offset) == (0..<valid.batch.recordCount).map { Offset(Int64($0)) })
                #expect(
                    kept?.map(\.timestamp).max() == valid.maxTimestamp
                        || valid.maxTimestamp == .none)
            } catch {
                #expect(error.errorCode != .none)
                #expect(!error.message.isEmpty)
            }
        }
    }
}

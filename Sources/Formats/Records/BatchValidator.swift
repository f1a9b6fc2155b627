public import Bytes
internal import Compression
public import Model

/// The validation that a leader applies to a partition's produced data before appending it (Kafka's `LogValidator`).
///
/// The checks run in Kafka's order, so that data with several errors gets the same error code: single batch, magic,
/// zstd; base offset, size, CRC; counts, control flag, producer fields; then the records. A batch that needs no
/// recompression is validated without per-record allocations and updated in place. Compressed records are validated
/// too, so that consumers are not the first to encounter an invalid record.
///
/// Like Kafka's `LogValidator`, it accepts any offset deltas and attribute bits. It renumbers the records and clears
/// the batch attributes that only brokers may set.
public enum BatchValidator {
    /// The maximum number of invalid records that are reported per batch.
    public static let rejectionsMax = 100

    /// Validates `payload`, the records of one partition in a Produce request, and prepares it for appending.
    ///
    /// The caller must have exclusive access to the bytes, because the timestamp and the CRC are updated in place.
    ///
    /// - Parameters:
    ///   - now: The leader's wall-clock time, used for the allowed timestamp range and for `LogAppendTime`.
    ///   - schemas: The schemas that the topic accepts, or nil if it does not validate schema IDs.
    public static func validate(
        _ payload: SharedBytes, rules: BatchValidationConfig, now: Timestamp,
        schemas: (any SchemaVerifier)? = nil
    ) throws(BatchRejection) -> ValidatedBatch {
        let batch = try onlyBatch(in: payload, rules: rules)
        try checkHeader(batch.header, rules: rules)
        let records: SharedBytes
        var scan = RecordValidationPass(batch.header, rules: rules, now: now)
        do {
            records = try batch.decompressed(limit: rules.maxDecompressedBytes)
            if let schemas {
                try scan.run(over: records, with: SchemaIDCheck(records, verifier: schemas))
            } else {
                try scan.run(over: records, with: NoRecordCheck())
            }
        } catch {
            throw .malformed(error)
        }
        guard scan.rejections.isEmpty else { throw .invalidRecords(scan.rejections) }
        let keepsOffsets = rules.restoringProducerID != nil
        if keepsOffsets { try checkOffsetsAscend(in: records, of: batch.header) }

        var storedBatch = try rebuildIfNeeded(
            batch, records: records, renumbers: scan.hasWrongOffsets && !keepsOffsets, rules: rules)
        guard storedBatch.sizeInBytes <= rules.segmentBytes else {
            throw .largerThanSegment(
                size: storedBatch.sizeInBytes, segmentBytes: rules.segmentBytes)
        }
        let isAppendTime = rules.timestampType == .logAppendTime
        let maxTimestamp = isAppendTime ? now : scan.maxTimestamp
        storedBatch.stamp(timestampType: rules.timestampType, maxTimestamp: maxTimestamp)
        return ValidatedBatch(
            batch: storedBatch, maxTimestamp: maxTimestamp,
            maxTimestampOffsetDelta: isAppendTime ? 0 : scan.maxTimestampOffsetDelta,
            decompressedBytes: batch.compression == .none ? 0 : records.count,
            isRecompressed: storedBatch.compression != batch.compression)
    }

    private static func onlyBatch(
        in payload: SharedBytes, rules: BatchValidationConfig
    ) throws(BatchRejection) -> RecordBatchView {
        guard !payload.isEmpty else { throw .noBatch }
        let batch: RecordBatchView
        do { batch = try RecordBatchView(payload) } catch {
            throw .malformed(classifyHeaderError(in: payload, original: error))
        }
        if batch.compression == .zstd, !rules.isZstdAllowed { throw .zstdNotAllowed }
        guard batch.sizeInBytes == payload.count else { throw .moreThanOneBatch }
        guard batch.baseOffset == .zero else { throw .baseOffsetNotZero(batch.baseOffset) }
        guard batch.sizeInBytes <= rules.sizeMax else {
            throw .tooLarge(size: batch.sizeInBytes, max: rules.sizeMax)
        }
        do { try batch.checkCRC() } catch { throw .malformed(error) }
        return batch
    }

    /// Chooses the error for a batch with an invalid header field. If the CRC is also wrong, the error is a CRC
    /// mismatch: the batch was corrupted in transit, and a retry can succeed. Otherwise the producer wrote the invalid
    /// value.
    private static func classifyHeaderError(
        in payload: SharedBytes, original error: RecordBatchError
    ) -> RecordBatchError {
        switch error {
        case .unknownCodec, .invalidOffsets, .invalidRecordCount:
            let stored: UInt32 = payload.integer(at: RecordBatchHeader.FieldOffset.crc)
            let length: Int32 = payload.integer(at: RecordBatchHeader.FieldOffset.batchLength)
            let size = Int(length) + RecordBatchHeader.lengthPrefix
            guard size <= payload.count else { return error }
            let computed = payload.crc32c(RecordBatchHeader.FieldOffset.attributes..<size)
            return stored == computed
                ? error : .crcMismatch(stored: stored, computed: computed)
        case .truncated, .tooSmall, .unsupportedMagic, .crcMismatch, .malformedRecord,
            .trailingBytes, .compression, .malformedControlRecord:
            return error
        }
    }

    /// Checks that the offset deltas of `records` are strictly increasing and do not exceed the batch's last offset
    /// delta. The records must already have been validated.
    private static func checkOffsetsAscend(in records: SharedBytes, of header: RecordBatchHeader)
        throws(BatchRejection)
    {
        var reader = ByteReader(records)
        var previous: Int32 = -1
        for index in 0..<header.recordCount {
            let delta: Int32
            do { delta = try RecordFields(&reader).offsetDelta } catch {
                throw .malformed(.malformedRecord(index: Int(index), RecordFormatError(error)))
            }
            guard previous < delta, delta <= header.lastOffsetDelta else {
                throw .inconsistentCount(
                    records: header.recordCount, lastOffsetDelta: header.lastOffsetDelta)
            }
            previous = delta
        }
    }

    private static func checkHeader(_ header: RecordBatchHeader, rules: BatchValidationConfig)
        throws(BatchRejection)
    {
        if let producer = rules.restoringProducerID {
            guard header.producerID.rawValue == producer else { throw .topicIsBeingRestored }
        } else if header.recordCount <= 0 || header.recordCount - 1 != header.lastOffsetDelta {
            throw .inconsistentCount(
                records: header.recordCount, lastOffsetDelta: header.lastOffsetDelta)
        }
        guard !header.isControl else { throw .controlBatch }
        if header.hasProducerID, header.baseSequence < 0 || header.producerEpoch < 0 {
            throw .incompleteProducer(
                epoch: header.producerEpoch, sequence: header.baseSequence)
        }
    }

    /// Returns the batch to append to the log. It is `batch` itself, unless a change of codec, offset deltas or
    /// attributes requires rebuilding it.
    private static func rebuildIfNeeded(
        _ batch: RecordBatchView, records: SharedBytes, renumbers: Bool,
        rules: BatchValidationConfig
    ) throws(BatchRejection) -> RecordBatchView {
        var (codec, level): (CompressionCodec, Int?) = (batch.compression, nil)
        if case .recompressed(let topicCodec, let topicLevel) = rules.compressionPolicy {
            (codec, level) = (topicCodec, topicLevel)
        }
        let changesPayload = renumbers || codec != batch.compression
        guard changesPayload || batch.header.attributes.hasBrokerOnlyBits else { return batch }
        var header = batch.header
        header.attributes.set(codec)
        header.attributes.clearBitsOnlyBrokersSet()
        var payload = batch.payload
        if changesPayload {
            let plain = renumbers ? renumberOffsets(records, count: header.recordCount) : records
            do { payload = try codec.compress(plain, level: level) } catch {
                throw .recompressionFailed(error)
            }
        }
        // Kafka stores an uncompressed batch unchanged, so longer offset deltas must not make it too large.
        let staysUncompressed = codec == .none && batch.compression == .none
        let sizeMax = staysUncompressed ? Int(Int32.max) : rules.sizeMax
        let size = RecordBatchHeader.size + payload.count
        guard size <= sizeMax else { throw .tooLarge(size: size, max: sizeMax) }
        do { return try RecordBatchView(header.batch(with: payload)) } catch {
            preconditionFailure("a batch with a validated header must parse")
        }
    }

    /// Returns a copy of the validated `records` with consecutive offset deltas that start at 0.
    private static func renumberOffsets(_ records: SharedBytes, count: Int32) -> SharedBytes {
        var reader = ByteReader(records)
        var writer = ByteWriter(capacity: records.count + Int(count))
        do throws(DecodeError) {
            for index in 0..<count {
                let length = Int(try reader.varint())
                let start = reader.position
                _ = try reader.int8()
                _ = try reader.varlong()
                let head = records[start..<reader.position]
                _ = try reader.varint()
                let tail = records[reader.position..<start + length]
                try reader.skip(tail.count)
                writer.varint(
                    Int32(clamping: head.count + ByteWriter.sizeOfVarint(index) + tail.count))
                writer.bytes(head)
                writer.varint(index)
                writer.bytes(tail)
            }
        } catch {
            preconditionFailure("validated records failed to parse: \(error)")
        }
        return writer.finish()
    }
}

extension RecordBatchAttributes {
    /// True if the batch attributes have a bit that producers may not set: the delete horizon flag or an unassigned
    /// bit.
    fileprivate var hasBrokerOnlyBits: Bool { rawValue & ~0b11_1111 != 0 }

    fileprivate mutating func clearBitsOnlyBrokersSet() { rawValue &= 0b11_1111 }

    fileprivate mutating func set(_ codec: CompressionCodec) {
        rawValue = rawValue & ~7 | Int16(codec.rawValue)
    }
}

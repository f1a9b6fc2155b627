public import Bytes
internal import Compression
internal import Model

/// An iterator over the records of one batch, which it decompresses once.
///
/// Offsets must ascend within the batch's range, but may have gaps from compaction. After an error, `next` returns nil.
public struct RecordCursor {
    private let header: RecordBatchHeader
    /// The decompressed records, to which the results of `nextLocation` refer.
    public let decompressed: SharedBytes
    private var reader: ByteReader
    private var index: Int32 = 0
    private var lastDelta: Int32 = -1
    private var hasEnded = false

    /// - Parameter limit: the maximum decompressed size in bytes.
    init(_ batch: RecordBatchView, limit: Int) throws(RecordBatchError) {
        header = batch.header
        // `RecordLocation` stores positions as 32-bit integers.
        decompressed = try batch.decompressed(limit: min(limit, Int(Int32.max)))
        reader = ByteReader(decompressed)
    }

    /// Returns the next record, or nil at the end of the batch.
    public mutating func next() throws(RecordBatchError) -> Record? {
        guard let location = try nextLocation() else { return nil }
        return Record(location, in: decompressed)
    }

    /// Validates the next record and returns its location in `decompressed`, or nil at the end of the batch.
    @inline(__always)
    public mutating func nextLocation() throws(RecordBatchError) -> RecordLocation? {
        guard !hasEnded else { return nil }
        hasEnded = true
        guard index < header.recordCount else {
            guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
            return nil
        }
        let fields: RecordFields
        do { fields = try RecordFields(&reader) } catch {
            throw malformed(RecordFormatError(error))
        }
        guard fields.offsetDelta > lastDelta, fields.offsetDelta <= header.lastOffsetDelta else {
            throw malformed(.offsetOutOfOrder)
        }
        lastDelta = fields.offsetDelta
        index += 1
        hasEnded = false
        return RecordLocation(
            fields, offset: header.baseOffset + Int64(fields.offsetDelta),
            timestamp: timestamp(fields.timestampDelta), end: reader.position)
    }

    /// Computes a record's timestamp. The addition wraps like the builder's subtraction, because compaction can set a
    /// base timestamp that is arbitrarily far from the record's.
    private func timestamp(_ delta: Int64) -> Timestamp {
        switch header.timestampType {
        case .logAppendTime: header.maxTimestamp
        case .createTime: Timestamp(header.baseTimestamp.rawValue &+ delta)
        }
    }

    private func malformed(_ fault: RecordFormatError) -> RecordBatchError {
        .malformedRecord(index: Int(index), fault)
    }
}

extension RecordBatchView {
    /// The default limit in bytes for the decompressed records of one batch.
    public static let maxDecompressedBytes = 256 << 20

    /// Returns an iterator over the records. Decompressing them allocates up to `limit` bytes.
    public func records(
        limit: Int = maxDecompressedBytes
    ) throws(RecordBatchError) -> RecordCursor {
        try RecordCursor(self, limit: limit)
    }

    /// Returns the decompressed bytes of the records.
    public func decompressed(limit: Int = maxDecompressedBytes) throws(RecordBatchError)
        -> SharedBytes
    {
        // Compaction can leave an empty batch, which has no payload to decompress.
        if payload.isEmpty, recordCount == 0 { return payload }
        do {
            return try compression.decompress(payload, limit: limit)
        } catch {
            throw .compression(error)
        }
    }
}

public import Bytes
public import Compression
public import Model

/// A builder for one record batch (Kafka's `MemoryRecordsBuilder`), used by producers, coordinators, the metadata
/// quorum and compaction.
///
/// Records are encoded directly into the batch's buffer; only compression needs a second buffer. Offsets ascend without
/// gaps, unless the caller supplies them, as compaction does.
public struct RecordBatchBuilder: ~Copyable {
    /// The header fields that are not derived from the records.
    public struct Options: Sendable {
        public var baseOffset = Offset.zero
        public var partitionLeaderEpoch = LeaderEpoch.none
        public var compression = CompressionCodec.none
        /// The compression level, or nil for the codec's default.
        public var level: Int?
        public var timestampType = TimestampType.createTime
        public var isTransactional = false
        public var isControl = false
        public var producerID = ProducerID.none
        public var producerEpoch: Int16 = -1
        public var baseSequence: Int32 = -1
        /// The time after which tombstones or markers may be removed (KIP-534). Compaction sets it.
        public var deleteHorizon: Timestamp?
        /// Overrides the maximum timestamp of the records. Used for `LogAppendTime`.
        public var maxTimestamp: Timestamp?

        public init() {}
    }

    /// The header fields of the batch.
    public let options: Options
    /// The number of records appended so far.
    public private(set) var recordCount: Int32 = 0

    private var writer: ByteWriter
    private var lastOffsetDelta: Int32 = -1
    private var baseTimestamp: Timestamp?
    private var maxTimestamp = Timestamp.none

    /// Creates an empty batch builder with an initial capacity of `capacity` bytes.
    public init(_ options: Options = Options(), capacity: Int = 1024) {
        self.options = options
        writer = ByteWriter(capacity: capacity)
        writer.zeros(RecordBatchHeader.size)
        baseTimestamp = options.deleteHorizon
    }

    /// The current uncompressed size of the batch in bytes.
    public var sizeInBytes: Int { writer.count }
    public var isEmpty: Bool { recordCount == 0 }
    /// The offset that the next record gets.
    public var nextOffset: Offset { options.baseOffset + Int64(lastOffsetDelta) + 1 }

    /// Appends a record at the next offset and returns that offset.
    @discardableResult
    public mutating func append(
        timestamp: Timestamp, key: SharedBytes?, value: SharedBytes?, headers: [RecordHeader] = []
    ) -> Offset {
        let offset = nextOffset
        append(
            Record(
                offset: offset, timestamp: timestamp, key: key, value: value, headers: headers))
        return offset
    }

    /// Appends a record whose key and value are arrays, at the next offset.
    public mutating func append(
        timestamp: Timestamp, copyingKey key: [UInt8]?, value: [UInt8]?, headers: [RecordHeader]
    ) {
        let headerBytes = headers.isEmpty ? nil : RecordHeader.encoded(headers)
        beginRecord(
            at: nextOffset, timestamp: timestamp,
            fieldsSize: Self.fieldsSize(
                key: key?.count, value: value?.count,
                headers: (headers.count, headerBytes?.count ?? 0)))
        write(key)
        write(value)
        writer.varint(Int32(headers.count))
        if let headerBytes { writer.bytes(headerBytes) }
    }

    /// Appends a record at its own offset, which must be greater than the previous record's.
    public mutating func append(_ record: Record) {
        beginRecord(
            at: record.offset, timestamp: record.timestamp,
            fieldsSize: Self.fieldsSize(
                key: record.key?.count, value: record.value?.count,
                headers: (record.headerCount, record.headerBytes.count)))
        write(record.key)
        write(record.value)
        writer.varint(Int32(record.headerCount))
        writer.bytes(record.headerBytes)
    }

    /// Adds a control record; the batch must have been opened as a control batch.
    public mutating func append(
        control type: ControlRecordType, value: SharedBytes, timestamp: Timestamp
    ) {
        precondition(options.isControl, "control records go into control batches")
        append(timestamp: timestamp, key: ControlRecord.key(type), value: value)
    }

    /// Returns an upper bound on the uncompressed size in bytes that a record adds to a batch.
    public static func sizeMax(
        key: SharedBytes?, value: SharedBytes?, headers: [RecordHeader]
    ) -> Int {
        sizeMax(keySize: key?.count, valueSize: value?.count, headers: headers)
    }

    /// Returns the same bound from the sizes of the key and the value in bytes. A size is nil for a null field.
    public static func sizeMax(keySize: Int?, valueSize: Int?, headers: [RecordHeader]) -> Int {
        let headersSize = headers.isEmpty ? 0 : RecordHeader.encoded(headers).count
        return prefixSize(offsetDelta: .max, timestampDelta: .max) + 5
            + fieldsSize(key: keySize, value: valueSize, headers: (headers.count, headersSize))
    }
}

extension RecordBatchBuilder {
    /// Finishes the batch and returns its bytes. Throws only if compression fails.
    ///
    /// - Parameter lastOffset: the batch's last offset, if it is greater than the last record's. Compaction uses it to
    ///   preserve the offset range. It is required for an empty batch.
    public consuming func finish(
        lastOffset: Offset? = nil
    ) throws(CompressionError) -> SharedBytes {
        let delta = lastOffset.map { $0 - options.baseOffset } ?? Int64(lastOffsetDelta)
        precondition(
            delta >= Int64(max(lastOffsetDelta, 0)), "the last offset must cover all records")
        precondition(delta <= Int64(Int32.max), "a batch spans less than 2^31 offsets")
        let isCompressed = options.compression != .none && recordCount > 0
        let header = header(lastOffsetDelta: Int32(delta), isCompressed: isCompressed)
        let plain = writer.finish()
        guard isCompressed else {
            header.stamp(on: plain)
            return plain
        }
        let payload = try header.compression.compress(
            plain.suffix(from: RecordBatchHeader.size), level: options.level)
        return header.batch(with: payload)
    }

    private func header(lastOffsetDelta: Int32, isCompressed: Bool) -> RecordBatchHeader {
        RecordBatchHeader(
            baseOffset: options.baseOffset, partitionLeaderEpoch: options.partitionLeaderEpoch,
            attributes: RecordBatchAttributes(
                compression: isCompressed ? options.compression : .none,
                timestampType: options.timestampType,
                isTransactional: options.isTransactional, isControl: options.isControl,
                hasDeleteHorizon: options.deleteHorizon != nil),
            lastOffsetDelta: lastOffsetDelta, baseTimestamp: baseTimestamp ?? .none,
            maxTimestamp: options.maxTimestamp ?? maxTimestamp, producerID: options.producerID,
            producerEpoch: options.producerEpoch, baseSequence: options.baseSequence,
            recordCount: recordCount)
    }

    /// Counts a record and writes its fields up to the key. The caller then writes `fieldsSize` bytes.
    private mutating func beginRecord(at offset: Offset, timestamp: Timestamp, fieldsSize: Int) {
        let delta = offset - options.baseOffset
        precondition(delta > Int64(lastOffsetDelta), "record offsets must ascend")
        precondition(delta <= Int64(Int32.max), "a batch spans less than 2^31 offsets")
        let base = baseTimestamp ?? timestamp
        // Both values are arbitrary int64s from the wire. The subtraction may wrap, and the reader's addition wraps
        // back.
        let timestampDelta = timestamp.rawValue &- base.rawValue
        let body =
            Self.prefixSize(offsetDelta: Int32(delta), timestampDelta: timestampDelta) + fieldsSize
        precondition(writer.count + body < Int(Int32.max), "a batch is smaller than 2^31 bytes")
        writer.varint(Int32(body))
        writer.int8(0)
        writer.varlong(timestampDelta)
        writer.varint(Int32(delta))
        baseTimestamp = base
        lastOffsetDelta = Int32(delta)
        recordCount += 1
        maxTimestamp = max(maxTimestamp, timestamp)
    }

    private mutating func write(_ bytes: [UInt8]?) {
        guard let bytes else { return writer.varint(-1) }
        writer.varint(Int32(bytes.count))
        writer.bytes(bytes)
    }

    private mutating func write(_ bytes: SharedBytes?) {
        guard let bytes else { return writer.varint(-1) }
        writer.varint(Int32(bytes.count))
        writer.bytes(bytes)
    }

    /// Returns the encoded size of a record's attributes, timestamp and offset.
    private static func prefixSize(offsetDelta: Int32, timestampDelta: Int64) -> Int {
        1 + ByteWriter.sizeOfVarlong(timestampDelta) + ByteWriter.sizeOfVarint(offsetDelta)
    }

    /// Returns the encoded size of a record's key, value and headers. A size is nil for a null field.
    private static func fieldsSize(key: Int?, value: Int?, headers: (count: Int, size: Int)) -> Int
    {
        func encodedSize(_ size: Int?) -> Int {
            size.map { ByteWriter.sizeOfVarint(Int32($0)) + $0 } ?? 1
        }
        return encodedSize(key) + encodedSize(value)
            + ByteWriter.sizeOfVarint(Int32(headers.count)) + headers.size
    }
}

extension RecordBatchBuilder {
    /// Builds an empty batch that keeps the offsets, producer state and timestamp of `header`, as compaction needs.
    public static func emptyBatch(_ header: RecordBatchHeader) -> SharedBytes {
        RecordBatchHeader(
            baseOffset: header.baseOffset, partitionLeaderEpoch: header.partitionLeaderEpoch,
            attributes: RecordBatchAttributes(
                timestampType: header.timestampType, isTransactional: header.isTransactional,
                isControl: header.isControl),
            lastOffsetDelta: header.lastOffsetDelta, baseTimestamp: .none,
            maxTimestamp: header.maxTimestamp, producerID: header.producerID,
            producerEpoch: header.producerEpoch, baseSequence: header.baseSequence, recordCount: 0
        ).batch(with: .empty)
    }

    /// Builds a batch that contains one control record.
    public static func control(
        _ type: ControlRecordType, value: SharedBytes, timestamp: Timestamp,
        options: Options = Options()
    ) -> SharedBytes {
        var options = options
        options.isControl = true
        options.compression = .none
        var builder = RecordBatchBuilder(
            options, capacity: RecordBatchHeader.size + value.count + 32)
        builder.append(control: type, value: value, timestamp: timestamp)
        do { return try builder.finish() } catch {
            preconditionFailure("an uncompressed batch cannot fail")
        }
    }

    /// Builds the commit or abort marker that ends a producer's transaction on a partition (KIP-98). It has no sequence
    /// number.
    public static func endTransaction(
        _ marker: EndTransactionMarker, producerID: ProducerID, producerEpoch: Int16,
        timestamp: Timestamp, timestampType: TimestampType = .createTime
    ) -> SharedBytes {
        var options = Options()
        options.timestampType = timestampType
        options.isTransactional = true
        options.producerID = producerID
        options.producerEpoch = producerEpoch
        return control(
            marker.type, value: marker.value, timestamp: timestamp, options: options)
    }
}

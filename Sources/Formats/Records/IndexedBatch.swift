public import Bytes
public import Model

/// The offset and timestamp of a record, and the positions of its parts in the decompressed bytes of its batch. The
/// value holds no reference, so copying it needs no reference counting.
public struct RecordLocation: Sendable {
    /// The record's offset in the log.
    public let offset: Offset
    /// The record's create time, or the batch's log append time.
    public let timestamp: Timestamp
    // A batch has less than 2 GiB, so these fields cannot overflow. A length of -1 means null.
    private let keyStart, keyLength, valueStart, valueLength: Int32
    fileprivate let headerCount, headersStart, end: Int32
    /// The uncompressed encoded size of the record, including its length field.
    public let sizeInBytes: Int32

    @inline(__always)
    init(_ fields: RecordFields, offset: Offset, timestamp: Timestamp, end: Int) {
        self.offset = offset
        self.timestamp = timestamp
        keyStart = Int32(fields.keyStart)
        keyLength = Int32(fields.keyLength)
        valueStart = Int32(fields.valueStart)
        valueLength = Int32(fields.valueLength)
        headerCount = Int32(fields.headerCount)
        headersStart = Int32(fields.headersStart)
        self.end = Int32(end)
        sizeInBytes = Int32(fields.sizeInBytes)
    }

    /// The position of the key, or nil for a null key.
    public var key: Range<Int>? { keyLength < 0 ? nil : Int(keyStart)..<Int(keyStart + keyLength) }

    /// The position of the value, or nil for a null value.
    public var value: Range<Int>? {
        valueLength < 0 ? nil : Int(valueStart)..<Int(valueStart + valueLength)
    }

    /// True if the record has at least one header.
    public var hasHeaders: Bool { headerCount > 0 }
}

extension Record {
    /// Creates the record at a location in the decompressed bytes of its batch.
    @inline(__always)
    public init(_ location: RecordLocation, in bytes: SharedBytes) {
        self.init(
            offset: location.offset, timestamp: location.timestamp,
            key: location.key.map { bytes[$0] }, value: location.value.map { bytes[$0] },
            headerCount: Int(location.headerCount),
            headerBytes: location.hasHeaders
                ? bytes[Int(location.headersStart)..<Int(location.end)] : .empty,
            sizeInBytes: Int(location.sizeInBytes))
    }
}

/// The decompressed bytes of one batch and the locations of its records. It gives access to the records by index, and
/// needs no object and no reference for each record.
public struct IndexedBatch: Sendable {
    /// The decompressed records, to which the locations refer.
    public private(set) var bytes = SharedBytes.empty
    /// The locations of the valid records, in offset order.
    public private(set) var locations: [RecordLocation] = []
    /// The error that follows the last valid record, or nil if the whole batch is valid.
    public private(set) var error: RecordBatchError?

    /// Decompresses and validates a batch, and omits the records below `firstOffset`.
    public init(_ batch: RecordBatchView, from firstOffset: Offset) {
        do {
            var cursor = try batch.records()
            bytes = cursor.decompressed
            // The record count of a corrupt batch must not determine the size of an allocation.
            locations.reserveCapacity(
                min(max(Int(batch.recordCount), 0), bytes.count / RecordFields.bodyMin))
            while let location = try cursor.nextLocation() {
                if location.offset >= firstOffset { locations.append(location) }
            }
        } catch {
            self.error = error
        }
    }
}

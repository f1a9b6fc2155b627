public import Bytes
public import Model

/// A record in a control batch. Its type determines the schema of its value.
///
/// Consumers skip control records, but each one occupies an offset.
public struct ControlRecord: Hashable, Sendable {
    public let type: ControlRecordType
    public let offset: Offset
    public let timestamp: Timestamp
    /// The encoded value, which starts with its own version number.
    public let value: SharedBytes

    public init(
        type: ControlRecordType, offset: Offset, timestamp: Timestamp, value: SharedBytes
    ) {
        self.type = type
        self.offset = offset
        self.timestamp = timestamp
        self.value = value
    }

    /// Parses a record from a control batch. Returns nil if the value is missing or the key is missing or malformed.
    ///
    /// As in Kafka, a key of any version is parsed as version 0.
    public init?(_ record: Record) {
        guard let key = record.key, let value = record.value else { return nil }
        guard key.count >= 4, key.integer(at: 0, as: Int16.self) >= 0 else { return nil }
        self.init(
            type: ControlRecordType(rawValue: key.integer(at: 2)), offset: record.offset,
            timestamp: record.timestamp, value: value)
    }

    /// Encodes the key of a control record: int16 version 0, int16 type.
    static func key(_ type: ControlRecordType) -> SharedBytes {
        var writer = ByteWriter(capacity: 4)
        writer.int16(0)
        writer.int16(type.rawValue)
        return writer.finish()
    }
}

extension RecordBatchView {
    /// The maximum size in bytes of a control batch's records. The largest control record in practice, a KRaft voter
    /// set, is far smaller.
    public static let controlMax = 16 << 20

    /// Returns the records of a control batch. There is usually one, but the first batch of a Raft term may have
    /// several. Traps if this is not a control batch.
    public func controlRecords() throws(RecordBatchError) -> [ControlRecord] {
        precondition(isControl, "only control batches hold control records")
        var cursor = try records(limit: Self.controlMax)
        var found: [ControlRecord] = []
        while let record = try cursor.next() {
            guard let control = ControlRecord(record) else {
                throw .malformedControlRecord(index: found.count)
            }
            found.append(control)
        }
        return found
    }

    /// Returns the batch's transaction marker, or nil if it has none. A marker is the only record in its batch.
    public func endTransactionMarker() throws(RecordBatchError) -> EndTransactionMarker? {
        guard isControl, isTransactional else { return nil }
        let records = try controlRecords()
        guard let record = records.first else { return nil }
        guard record.type == .abort || record.type == .commit else { return nil }
        guard let marker = EndTransactionMarker(record) else {
            throw .malformedControlRecord(index: 0)
        }
        return marker
    }
}

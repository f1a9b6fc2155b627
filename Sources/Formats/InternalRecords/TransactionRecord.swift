public import Bytes
public import Model
public import Wire

/// A record in `__transaction_state`, which stores the coordinator's state for a transactional ID. A nil value is a
/// tombstone.
public struct TransactionRecord: Equatable, Sendable {
    public var id: Identifier
    public var value: TransactionLogValue?

    public init(_ id: Identifier, _ value: TransactionLogValue?) {
        self.id = id
        self.value = value
    }

    /// Decodes a record. Returns nil for an unknown record type, which the caller should skip.
    public init?(key: SharedBytes, value: SharedBytes?) throws(DecodeError) {
        var reader = ByteReader(key)
        guard try reader.int16() == TransactionLogKey.recordType else { return nil }
        id = try TransactionLogKey(from: &reader, version: 0).transactionalID
        self.value = try CoordinatorRecordFraming.read(value)
    }

    /// Encodes the key and value as they are stored in the log. `version` is the version of the value.
    public func framed(
        version: Int16
    ) throws(EncodeError) -> (key: SharedBytes, value: SharedBytes?) {
        try (
            CoordinatorRecordFraming.key(TransactionLogKey(transactionalID: id)),
            CoordinatorRecordFraming.value(value, version)
        )
    }
}

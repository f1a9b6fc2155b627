public import Bytes
public import Model
public import Wire

/// A record of `__transaction_state`: what a coordinator knows of a transactional id. A missing value is a tombstone.
public struct TransactionRecord: Equatable, Sendable {
    public var id: Identifier
    public var value: TransactionLogValue?

    public init(_ id: Identifier, _ value: TransactionLogValue?) {
        self.id = id
        self.value = value
    }

    /// Reads a record; nil for a type that this build does not know, which is to be passed over.
    public init?(key: SharedBytes, value: SharedBytes?) throws(DecodeError) {
        var reader = ByteReader(key)
        guard try reader.int16() == TransactionLogKey.recordType else { return nil }
        id = try TransactionLogKey(from: &reader, version: 0).transactionalID
        self.value = try Framed.read(value)
    }

    /// Key and value as they stand in the log; `version` is the value's.
    public func framed(
        version: Int16
    ) throws(EncodeError) -> (key: SharedBytes, value: SharedBytes?) {
        try (
            Framed.key(TransactionLogKey(transactionalID: id)),
            Framed.value(value, version)
        )
    }
}

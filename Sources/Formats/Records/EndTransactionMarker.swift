public import Bytes

/// The commit or abort marker that the transaction coordinator writes to each partition of a transaction (KIP-98).
public struct EndTransactionMarker: Hashable, Sendable {
    /// True for a commit, false for an abort.
    public let isCommit: Bool
    /// The epoch of the transaction coordinator. A marker with a lower epoch than the previous one is rejected.
    public let coordinatorEpoch: Int32

    public init(isCommit: Bool, coordinatorEpoch: Int32) {
        self.isCommit = isCommit
        self.coordinatorEpoch = coordinatorEpoch
    }

    /// Parses a commit or abort record, whose value is an int16 version (0 or later) and an int32 coordinator epoch.
    /// Fields added by later versions are ignored. Returns nil for any other record.
    public init?(_ record: ControlRecord) {
        guard record.type == .commit || record.type == .abort else { return nil }
        guard record.value.count >= 6 else { return nil }
        guard record.value.integer(at: 0, as: Int16.self) >= 0 else { return nil }
        self.init(
            isCommit: record.type == .commit, coordinatorEpoch: record.value.integer(at: 2))
    }

    /// The control record type of this marker.
    public var type: ControlRecordType { isCommit ? .commit : .abort }

    /// The record value, encoded as version 0.
    public var value: SharedBytes {
        var writer = ByteWriter(capacity: 6)
        writer.int16(0)
        writer.int32(coordinatorEpoch)
        return writer.finish()
    }
}

public import Compression

/// The source of a batch's timestamps.
public enum TimestampType: UInt8, Hashable, Sendable {
    /// The producer sets a timestamp on each record.
    case createTime = 0
    /// The leader sets one timestamp for the whole batch when it appends it.
    case logAppendTime = 1
}

/// The 16 attribute bits of a batch. Unassigned bits are kept.
@frozen
public struct RecordBatchAttributes: Hashable, Sendable, RawRepresentable {
    public var rawValue: Int16

    @inlinable public init(rawValue: Int16) { self.rawValue = rawValue }

    /// Creates the attributes for a new batch.
    @inlinable
    public init(
        compression: CompressionCodec = .none, timestampType: TimestampType = .createTime,
        isTransactional: Bool = false, isControl: Bool = false, hasDeleteHorizon: Bool = false
    ) {
        rawValue = Int16(compression.rawValue)
        if timestampType == .logAppendTime { rawValue |= 1 << 3 }
        if isTransactional { rawValue |= 1 << 4 }
        if isControl { rawValue |= 1 << 5 }
        if hasDeleteHorizon { rawValue |= 1 << 6 }
    }

    /// The compression codec, or nil if the codec id is unassigned.
    @inlinable
    public var assignedCodec: CompressionCodec? {
        CompressionCodec(rawValue: UInt8(truncatingIfNeeded: rawValue & 7))
    }

    /// The timestamp type of the batch (bit 3).
    @inlinable
    public var timestampType: TimestampType {
        get { rawValue & (1 << 3) == 0 ? .createTime : .logAppendTime }
        set {
            rawValue &= ~(1 << 3)
            if newValue == .logAppendTime { rawValue |= 1 << 3 }
        }
    }

    /// True if the batch is part of a transaction (bit 4).
    @inlinable public var isTransactional: Bool { rawValue & (1 << 4) != 0 }
    /// True for a control batch, which consumers skip (bit 5).
    @inlinable public var isControl: Bool { rawValue & (1 << 5) != 0 }
    /// True if the base timestamp is the delete horizon, after which compaction may remove tombstones and transaction
    /// markers (bit 6, KIP-534).
    @inlinable public var hasDeleteHorizon: Bool { rawValue & (1 << 6) != 0 }
}

public import Model

/// The type of a member's acknowledgement. Raw values are those of the wire protocol.
public enum AcknowledgeType: Int8, Sendable, CaseIterable {
    /// The acknowledged offset is a gap in the log, with no record.
    case gap = 0
    /// The record was processed successfully.
    case accept = 1
    /// The record should be delivered again.
    case release = 2
    /// The record must not be delivered again.
    case reject = 3
    /// The member needs more time and renews its acquisition lock (KIP-1222).
    case renew = 4
}

/// The acknowledgements for a range of offsets, with one type for the whole range or one per offset.
public struct AcknowledgementBatch: Equatable, Sendable {
    public let first: Offset
    public let last: Offset
    /// The raw acknowledge types from the request, not validated yet.
    public let types: [Int8]

    public init(first: Offset, last: Offset, types: [Int8]) {
        self.first = first
        self.last = last
        self.types = types
    }

    /// The ranges of consecutive offsets that have the same type, or nil if the batch is malformed.
    fileprivate var parts: [(range: Range<Offset>, type: AcknowledgeType)]? {
        guard first >= .zero, first <= last, last < Offset(.max), let head = types.first,
            var type = AcknowledgeType(rawValue: head)
        else { return nil }
        guard types.count > 1 else { return [(first..<last.next, type)] }
        guard last - first == Int64(types.count) - 1 else { return nil }
        var parts: [(range: Range<Offset>, type: AcknowledgeType)] = []
        var begin = first
        for (index, number) in types.enumerated() where number != type.rawValue {
            guard let next = AcknowledgeType(rawValue: number) else { return nil }
            let end = first + Int64(index)
            parts.append((begin..<end, type))
            (begin, type) = (end, next)
        }
        parts.append((begin..<last.next, type))
        return parts
    }
}

/// A request's validated acknowledgements for one partition. They are applied atomically.
public struct ShareAcknowledgement: Sendable {
    /// The acknowledged ranges, sorted and non-overlapping.
    let parts: [(range: Range<Offset>, type: AcknowledgeType)]

    /// Returns nil if a batch is malformed, out of order or overlapping, which Kafka reports as INVALID_REQUEST.
    public init?(_ batches: [AcknowledgementBatch]) {
        var parts: [(range: Range<Offset>, type: AcknowledgeType)] = []
        for batch in batches {
            guard let more = batch.parts, let first = more.first else { return nil }
            if let last = parts.last, last.range.upperBound > first.range.lowerBound { return nil }
            parts += more
        }
        self.parts = parts
    }

    public var isRenewal: Bool { parts.contains { $0.type == .renew } }

    /// Calls `body` with the type and the record count of each acknowledged range.
    public func forEachCount(_ body: (AcknowledgeType, Int64) -> Void) {
        for part in parts { body(part.type, part.range.upperBound - part.range.lowerBound) }
    }
}

/// The reason why an acknowledgement is rejected.
public enum AcknowledgementError: Error, Equatable {
    /// The acknowledgement covers records that were never delivered.
    case unknownRecords
    /// The member does not hold the records: another member has acquired them, or they are available or finished.
    case notAcquired
    /// Lock renewal is disabled for the group.
    case renewalDisabled

    public var code: ErrorCode {
        switch self {
        case .unknownRecords: .invalidRequest
        case .notAcquired, .renewalDisabled: .invalidRecordState
        }
    }
}

public import Model

/// The parameters of a member's share fetch that control record acquisition.
public struct ShareAcquireParams: Sendable {
    public let member: Identifier
    /// The maximum number of records to acquire. Unless `isStrict` is set, the last log batch is acquired in full even
    /// if it exceeds this limit.
    public var recordsMax: Int
    /// True if `recordsMax` is an exact limit (KIP-1206, `record_limit` mode).
    public let isStrict: Bool
    /// The number of records after which a new acquired range starts, so that ranges can be acknowledged separately.
    public let batchSize: Int

    public init(member: Identifier, recordsMax: Int, isStrict: Bool, batchSize: Int) {
        self.member = member
        self.recordsMax = recordsMax
        self.isStrict = isStrict
        self.batchSize = batchSize
    }
}

/// The offset range of one log batch, and whether it can be delivered.
public struct LogBatchRange: Equatable, Sendable {
    public let first: Offset
    /// The offset after the last record.
    public let end: Offset
    /// True if the batch must not be delivered, because its records are aborted or lost.
    public let isUndeliverable: Bool

    public init(_ range: Range<Offset>, isUndeliverable: Bool = false) {
        first = range.lowerBound
        end = range.upperBound
        self.isUndeliverable = isUndeliverable
    }
}

/// A range of records that a member acquired, with their delivery count.
public struct AcquiredRecords: Equatable, Sendable {
    public let first: Offset
    /// The offset after the last record.
    public internal(set) var end: Offset
    public let deliveryCount: Int16

    public var count: Int64 { end - first }

    public init(_ range: Range<Offset>, deliveryCount: Int16) {
        first = range.lowerBound
        end = range.upperBound
        self.deliveryCount = deliveryCount
    }
}

/// An acquisition in progress: the records that one member acquires from one partition in one fetch.
public struct ShareAcquisition: Sendable {
    /// The ranges acquired so far, in offset order.
    public private(set) var acquired: [AcquiredRecords] = []
    public private(set) var count: Int64 = 0
    /// The offset up to which the log has been scanned.
    public internal(set) var position: Offset
    let lock: AcquisitionLock
    let isStrict: Bool
    private let recordsMax: Int64
    private let batchSize: Int64
    /// The number of records that may still be acquired from the current log batch.
    private(set) var capacity: Int64 = 0
    /// The number of records in the current log batch.
    private(set) var batchCount: Int64 = 0
    /// The end of the first delivery that contained the acquired records, if they are suspected poison records, whose
    /// delivery failed repeatedly. Such records are never acquired together with other records.
    private var suspectsEnd: Offset?
    /// The smallest quota of the suspected poison records that this fetch has reached.
    private var suspectsMax = Int64.max
    private var isClosed = false

    init(_ params: ShareAcquireParams, from position: Offset, until deadline: Instant) {
        lock = AcquisitionLock(member: params.member, until: deadline)
        isStrict = params.isStrict
        recordsMax = Int64(params.recordsMax)
        batchSize = Int64(max(params.batchSize, 1))
        self.position = position
    }

    /// True if no records can be acquired from further batches.
    public var isFull: Bool { isClosed || count >= recordsMax }
    /// True if more records may be acquired from the current log batch.
    var hasCapacity: Bool { !isClosed && capacity > 0 }
    var hasSuspects: Bool { suspectsEnd != nil }

    /// Starts acquiring from the next log batch.
    mutating func beginBatch(of records: Int64) {
        batchCount = records
        capacity = isStrict ? recordsMax - count : .max
    }

    /// Finishes acquiring from the current log batch. If suspected poison records were acquired, only batches of the
    /// same first delivery may follow.
    mutating func endBatch() { if let suspectsEnd, position >= suspectsEnd { close() } }

    /// Returns how many more suspected poison records (records whose delivery failed repeatedly) this fetch may
    /// acquire. The quota stays in force for later records, even if those records have failed less often.
    mutating func capacityForSuspects(atMost quota: Int64) -> Int64 {
        suspectsMax = min(suspectsMax, quota)
        return count == 0 || hasSuspects ? max(suspectsMax - count, 0) : 0
    }

    mutating func add(_ range: Range<Offset>, _ deliveryCount: Int16, suspectsEnd: Offset? = nil) {
        self.suspectsEnd = self.suspectsEnd ?? suspectsEnd
        let length = range.upperBound - range.lowerBound
        count += length
        capacity -= length
        if let last = acquired.last, last.end == range.lowerBound,
            last.deliveryCount == deliveryCount,
            last.count < batchSize
        {
            acquired[acquired.count - 1].end = range.upperBound
        } else {
            acquired.append(AcquiredRecords(range, deliveryCount: deliveryCount))
        }
    }

    mutating func close() { isClosed = true }
}

public import Model

/// What a member asks for.
public struct ShareWish: Sendable {
    public let member: Identifier
    /// Records at most. A batch of the log that begins below the limit is given whole, unless it is strict.
    public var recordsMax: Int
    /// Whether `recordsMax` holds to the record (KIP-1206, `record_limit`).
    public let isStrict: Bool
    /// Records after which another range is told, for the member to acknowledge them apart.
    public let batchSize: Int

    public init(member: Identifier, recordsMax: Int, isStrict: Bool, batchSize: Int) {
        self.member = member
        self.recordsMax = recordsMax
        self.isStrict = isStrict
        self.batchSize = batchSize
    }
}

/// One batch of the log, as far as deliveries are concerned.
public struct LoggedBatch: Equatable, Sendable {
    public let first: Offset
    /// The offset after the last.
    public let end: Offset
    /// No member is to have its records: it ends a transaction, or belongs to one that was aborted.
    public let isVoid: Bool

    public init(_ range: Range<Offset>, isVoid: Bool = false) {
        first = range.lowerBound
        end = range.upperBound
        self.isVoid = isVoid
    }
}

/// Records that a member was given, with the number of this delivery.
public struct AcquiredRecords: Equatable, Sendable {
    public let first: Offset
    /// The offset after the last.
    public internal(set) var end: Offset
    public let deliveries: Int16

    public var count: Int64 { end - first }

    public init(_ range: Range<Offset>, deliveries: Int16) {
        first = range.lowerBound
        end = range.upperBound
        self.deliveries = deliveries
    }
}

/// What one member is being given of one partition.
public struct ShareClaim: Sendable {
    /// What it was given, in order.
    public private(set) var acquired: [AcquiredRecords] = []
    public private(set) var count: Int64 = 0
    /// Up to where the log was looked at.
    public internal(set) var position: Offset
    let lock: DeliveryLock
    let isStrict: Bool
    private let recordsMax: Int64
    private let batchSize: Int64
    /// Records that may still be given of the batch at hand.
    private(set) var room: Int64 = 0
    /// Records in the batch at hand.
    private(set) var batchCount: Int64 = 0
    /// It gives records that failed often, and nothing else.
    private(set) var hasSuspects = false
    private var isClosed = false

    init(_ wish: ShareWish, from position: Offset, until deadline: Instant) {
        lock = DeliveryLock(member: wish.member, until: deadline)
        isStrict = wish.isStrict
        recordsMax = Int64(wish.recordsMax)
        batchSize = Int64(max(wish.batchSize, 1))
        self.position = position
    }

    /// No further batch gives anything.
    public var isFull: Bool { isClosed || count >= recordsMax }
    /// Whether the batch at hand may give more.
    var hasRoom: Bool { !isClosed && room > 0 }

    /// Another batch of the log is looked at.
    mutating func beginBatch(of records: Int64) {
        batchCount = records
        room = isStrict ? recordsMax - count : .max
    }

    /// Suspects of one batch are not given beside others.
    mutating func endBatch() { if hasSuspects { close() } }

    /// How many more records that failed often may be given at once.
    func roomForSuspects(atMost quota: Int64) -> Int64 {
        count == 0 || hasSuspects ? max(quota - count, 0) : 0
    }

    mutating func add(_ range: Range<Offset>, _ deliveries: Int16, areSuspect: Bool = false) {
        hasSuspects = hasSuspects || areSuspect
        let length = range.upperBound - range.lowerBound
        count += length
        room -= length
        if let last = acquired.last, last.end == range.lowerBound, last.deliveries == deliveries,
            last.count < batchSize
        {
            acquired[acquired.count - 1].end = range.upperBound
        } else {
            acquired.append(AcquiredRecords(range, deliveries: deliveries))
        }
    }

    mutating func close() { isClosed = true }
}

public import Model
public import ProducerState
public import Records

/// A run of record batches in one segment, called a *span*. Each span starts where the previous span of the segment
/// ends.
///
/// The batch CRC does not cover a batch's base offset or leader epoch, and the transaction index has no checksum. A
/// span stores values with which the broker can detect corruption in this unprotected data.
public struct LogSpan: Hashable, Sendable {
    public enum Kind: Hashable, Sendable {
        /// Batches that have the same leader epoch and no offset gaps. Each batch must start at the offset at which the
        /// previous batch ends.
        case consecutive(LeaderEpoch)
        /// Batches with offset gaps, for example after compaction. `digest` is the sum of one hash per batch. Each hash
        /// covers the batch's base offset and leader epoch (`LogSpan.digest(of:)`).
        case sparse(digest: UInt64)
        /// Batches that this broker has not verified yet, for example because Apache Kafka wrote them.
        case unverified
        /// A range of offsets whose segment files were lost. The range occupies no bytes on disk.
        case missing
    }

    /// The maximum size in bytes of a sparse span. Such a span has a single hash for all its batch headers. To verify
    /// one batch, the broker must therefore read all headers of the span. This limit bounds that work.
    static let sparseBytesMax = 4 << 20

    public var kind: Kind
    public var end: LogPoint
    /// A checksum that is used to verify the transaction index, because the index file has no checksum of its own. The
    /// value is a sum of hashes, with one hash for each transaction that has its abort marker in this span.
    public var abortedDigest: UInt64 = 0

    public init(_ kind: Kind, end: LogPoint) {
        self.kind = kind
        self.end = end
    }

    /// Creates a `LogSpan` that describes an empty segment. `segment` is the segment's base offset.
    public init(emptyAt segment: Offset) {
        self.init(.consecutive(.none), end: LogPoint(startOf: segment))
    }

    /// Returns a hash of a batch's base offset and partition leader epoch, which the batch's CRC does not cover.
    public static func digest(of batch: RecordBatchHeader) -> UInt64 {
        mix(mix(1, batch.baseOffset.rawValue), Int64(batch.partitionLeaderEpoch.rawValue))
    }

    /// Hashes each transaction index entry in `transactions`, and returns the sum of the hashes.
    public static func digest(of transactions: some Sequence<AbortedTransaction>) -> UInt64 {
        transactions.reduce(0) { sum, entry in
            let offsets = [entry.firstOffset, entry.lastOffset, entry.lastStableOffset]
            return sum &+ offsets.reduce(mix(1, entry.producerID.rawValue)) { mix($0, $1.rawValue) }
        }
    }

    /// Mixes one word into a hash. The step is invertible, so a change of a single word always changes the hash.
    private static func mix(_ hash: UInt64, _ word: Int64) -> UInt64 {
        let product = (hash ^ UInt64(bitPattern: word)) &* 0x9E37_79B9_7F4A_7C15
        return product ^ (product >> 32)
    }
}

/// A span with its location. Unlike `LogSpan`, this type also stores the offset and the byte position at which the span
/// starts.
public struct LocatedSpan: Hashable, Sendable {
    public let start: LogPoint
    public let end: LogPoint
    public let kind: LogSpan.Kind

    public var bytes: Range<Int> { start.position..<end.position }
    public var offsets: Range<Offset> { start.offset..<end.offset }

    /// The leader epoch that these batches share, or nil if `kind` is not `consecutive`. The other kinds store no
    /// epoch.
    public var epoch: LeaderEpoch? {
        if case .consecutive(let epoch) = kind { epoch } else { nil }
    }

    /// A hash of the base offsets and leader epochs in this span. Only a sparse span stores this hash. The value is nil
    /// for all other kinds.
    public var digest: UInt64? {
        if case .sparse(let digest) = kind { digest } else { nil }
    }

    /// Returns true if `batch` could belong to this span.
    ///
    /// The batch must fit between `point` and the end of the span, both in offsets and in bytes. If the span's kind is
    /// `consecutive`, the batch must also start exactly at `point.offset` and have the span's leader epoch. This method
    /// does not verify the span's hash (`digest`).
    ///
    /// - Parameter point: The batch's file position and its lowest possible base offset. The point must lie within this
    ///   span.
    public func permits(_ batch: RecordBatchHeader, at point: LogPoint) -> Bool {
        guard batch.baseOffset >= point.offset, batch.nextOffset <= end.offset,
            point.position + batch.sizeInBytes <= end.position
        else { return false }
        guard let epoch else { return true }
        return batch.baseOffset == point.offset && batch.partitionLeaderEpoch == epoch
    }
}

/// The spans that make up one segment, in ascending order. There is always at least one span.
public struct SegmentSpans: Hashable, Sendable {
    public private(set) var all: [LogSpan]

    /// Creates the list of spans for one segment.
    ///
    /// - Parameter spans: The segment's spans, or an empty array if the segment is empty.
    /// - Parameter segment: The segment's base offset.
    public init(_ spans: [LogSpan] = [], in segment: Offset) {
        all = spans.isEmpty ? [LogSpan(emptyAt: segment)] : spans
    }

    public var last: LogSpan { all[all.count - 1] }
    public var end: LogPoint { last.end }

    /// The sum of the hashes of all entries that the segment's transaction index should contain.
    public var abortedDigest: UInt64 { all.reduce(0) { $0 &+ $1.abortedDigest } }

    /// True if the segment has batches whose offsets and leader epochs this broker has not verified yet.
    public var hasUnverified: Bool { all.contains { $0.kind == .unverified } }

    /// Returns the span that contains the byte at `position` in the segment, or nil if the last span ends before that
    /// byte.
    public func span(at position: Int) -> LocatedSpan? {
        let index = index(at: position)
        return index < all.count ? located(index) : nil
    }

    /// Calls `body` for each span that overlaps the byte range `bytes` of the segment.
    public func forEach<Failure>(
        in bytes: Range<Int>, _ body: (LocatedSpan) throws(Failure) -> Void
    ) throws(Failure) {
        var position = bytes.lowerBound
        while position < bytes.upperBound, let span = span(at: position) {
            try body(span)
            position = span.end.position
        }
    }

    private func index(at position: Int) -> Int {
        all.firstIndexAfter { $0.end.position > position }
    }

    private func located(_ index: Int) -> LocatedSpan {
        LocatedSpan(
            start: index > 0 ? all[index - 1].end : LogPoint(startOf: end.segment),
            end: all[index].end, kind: all[index].kind)
    }

    // MARK: Changing the spans

    /// Adds a newly appended batch to the segment's spans, either by extending the last span or by starting a new span.
    public mutating func append(_ batch: RecordBatchHeader) {
        let index = all.count - 1
        let next = LogPoint(
            segment: end.segment, position: end.position + batch.sizeInBytes,
            offset: batch.nextOffset)
        let hasGap = batch.baseOffset != end.offset
        if !hasGap, case .consecutive(batch.partitionLeaderEpoch) = all[index].kind {
            all[index].end = next
        } else if case .sparse(let digest) = all[index].kind,
            located(index).bytes.count < LogSpan.sparseBytesMax
        {
            all[index].kind = .sparse(digest: digest &+ LogSpan.digest(of: batch))
            all[index].end = next
        } else {
            let epoch = batch.partitionLeaderEpoch
            add(
                hasGap ? .sparse(digest: LogSpan.digest(of: batch)) : .consecutive(epoch),
                upTo: next)
        }
    }

    /// Appends a span that ends at `point`, and marks that span as not yet verified. Does nothing if the existing spans
    /// already reach `point`.
    public mutating func appendUnverified(upTo point: LogPoint) {
        if point.position > end.position { add(.unverified, upTo: point) }
    }

    private mutating func add(_ kind: LogSpan.Kind, upTo point: LogPoint) {
        if end.position == 0 { all.removeAll(keepingCapacity: true) }
        all.append(LogSpan(kind, end: point))
    }

    /// Truncates the spans at `point`. If `point` lies inside a span, that span is shortened.
    ///
    /// The caller must call `setAborted` afterwards, to update the spans' information about aborted transactions.
    ///
    /// A sparse span stores a digest, which is the sum of its batches' hashes (`LogSpan.digest(of:)`). To shorten such
    /// a span, the method subtracts `removedDigest` from the stored digest.
    ///
    /// - Parameter removedDigest: The sum of the hashes of the batches that are cut off the shortened span. If the span
    ///   has a digest and this value is nil, the span is marked as `unverified`.
    public mutating func truncate(to point: LogPoint, removedDigest: UInt64?) {
        guard let span = span(at: point.position) else { return }
        all.removeSubrange(index(at: point.position)...)
        if point.position > span.start.position {
            var kind = span.kind
            if let digest = span.digest {
                kind = removedDigest.map { .sparse(digest: digest &- $0) } ?? .unverified
            }
            all.append(LogSpan(kind, end: point))
        }
        if all.isEmpty { all = [LogSpan(emptyAt: point.segment)] }
    }

    /// Adds an aborted transaction to the checksum of aborted transactions (`abortedDigest`). Each span has its own
    /// checksum. This method updates the span that contains the transaction's abort marker.
    public mutating func addAborted(_ transaction: AbortedTransaction) {
        let index = all.firstIndexAfter { $0.end.offset > transaction.lastOffset }
        guard index < all.count else { return }
        all[index].abortedDigest &+= LogSpan.digest(of: CollectionOfOne(transaction))
    }

    /// Recomputes each span's checksum of its aborted transactions (`abortedDigest`). `transactions` must be the
    /// entries of the segment's transaction index. A transaction is ignored if its abort marker lies after the last
    /// span.
    public mutating func setAborted(_ transactions: [AbortedTransaction]) {
        for index in all.indices { all[index].abortedDigest = 0 }
        for transaction in transactions { addAborted(transaction) }
    }
}

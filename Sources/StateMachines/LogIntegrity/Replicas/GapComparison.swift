public import Bytes
public import Model
internal import Records

/// A comparison with another replica that determines whether a log's offset gaps come from compaction or from lost
/// segments (docs/design/storage.md). If compaction cannot have caused a gap, the gap is a lost segment.
///
/// Replicas compact independently, so a record that only the other replica has does not prove a loss. The comparison
/// therefore collects the records that the other replica has in the gaps (`LatestValues`), and then reads the rest of
/// that replica's log. If no later record with the same key replaces a collected record, compaction cannot have removed
/// the collected record, so the local log has lost it.
public struct GapComparison: Sendable {
    /// The maximum number of record keys that the comparison keeps in memory. The comparison does not examine the keys
    /// that exceed this limit.
    static let keysMax = 1 << 18

    private let gaps: [Range<Offset>]
    private let isCompacted: Bool
    private let committedEnd: Offset
    /// The records that the local log may have lost: the other replica has them, but the local log has a gap at their
    /// offsets. A record is removed from `missing` when a later record with the same key is found, because compaction
    /// then explains its absence.
    private var missing = LatestValues()
    /// The offset up to which the other replica's batches have been processed.
    private var position = Offset.zero
    /// The gap in which the log has lost records, or nil if no loss has been found.
    public private(set) var lostGap: Range<Offset>?

    /// Creates a comparison that checks whether the local log's offset gaps come from compaction or from lost records.
    /// The comparison uses the batches of another replica, which the caller passes to `process`.
    ///
    /// - Parameter gaps: The offset gaps to check, in ascending order. The other replica's log must start at or before
    ///   the first gap.
    /// - Parameter isCompacted: True if the topic or the local log is known to be compacted.
    /// - Parameter committedEnd: An offset above all committed records. For each record that the local log lacks, the
    ///   comparison searches up to this offset for a later record with the same key. If it finds such a record,
    ///   compaction may have removed the earlier record.
    public init(gaps: [Range<Offset>], isCompacted: Bool, committedEnd: Offset) {
        self.gaps = gaps
        self.isCompacted = isCompacted
        self.committedEnd = committedEnd
    }

    /// The offset from which the other replica's batches are needed next, or nil if the comparison has ended.
    public var nextOffset: Offset? {
        guard lostGap == nil else { return nil }
        if !missing.isEmpty, position < committedEnd { return position }
        return gaps.first { $0.upperBound > position }.map { max($0.lowerBound, position) }
    }

    /// Processes the records that were fetched from the other replica, starting at `nextOffset`. Returns false if the
    /// records contain no batch that has not been processed before, or if a batch is corrupt.
    public mutating func process(_ records: SharedBytes) -> Bool {
        guard let requested = nextOffset else { return true }
        var batches = RecordBatchSequence(records)
        do throws(RecordBatchError) {
            while lostGap == nil, let batch = try batches.next() {
                try batch.checkCRC()
                guard batch.nextOffset > position else { continue }
                try process(batch)
                position = batch.nextOffset
            }
        } catch {
            return false
        }
        if lostGap == nil, position >= committedEnd, let offset = missing.firstRetainedOffset {
            lostGap = gaps.first { $0.upperBound > offset }
        }
        return position > requested
    }

    private mutating func process(_ batch: RecordBatchView) throws(RecordBatchError) {
        let index = gaps.firstIndexAfter { $0.upperBound > batch.baseOffset }
        let gap = index < gaps.count && gaps[index].contains(batch.lastOffset) ? gaps[index] : nil
        if let gap, !isCompacted, batch.baseOffset <= gap.lowerBound, batch.header.hasAllRecords {
            lostGap = gap
        } else if batch.isControl {
            let isCommit = try batch.endTransactionMarker()?.isCommit == true
            missing.endTransaction(of: batch.producerID, isCommit: isCommit)
        } else if gap != nil || !missing.isEmpty {
            let isTracked = gap != nil && missing.count < Self.keysMax
            let producer = batch.isTransactional ? batch.producerID : nil
            var records = try batch.records()
            while let record = try records.next() {
                missing.add(record, inTransactionOf: producer, isTracked: isTracked)
            }
        }
    }
}

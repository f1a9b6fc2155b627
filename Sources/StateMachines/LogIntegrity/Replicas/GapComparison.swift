public import Bytes
public import Model
internal import Records

/// A comparison with another replica that determines whether a log's offset gaps come from compaction or from lost
/// segments (docs/design/storage.md). A gap that compaction cannot explain is a lost segment.
///
/// Replicas compact independently, so a record that only the other replica has is not yet evidence of a loss. However,
/// compaction removes a committed value only if a later record has the same key. The comparison therefore collects the
/// keys that the other replica has in the gaps, and then searches that replica's log for a later record of each key.
public struct GapComparison: Sendable {
    /// The maximum number of keys that the comparison holds. Further keys are not examined.
    static let keysMax = 1 << 18

    /// A map from the hash of a record key to the local offset gap in which the other replica has the key's latest
    /// value.
    private typealias LatestValues = [UInt64: Range<Offset>]

    private let gaps: [Range<Offset>]
    private let isCompacted: Bool
    private let committedEnd: Offset
    private var committed: LatestValues = [:]
    /// By producer, the keys that were written in transactions whose commit or abort marker the comparison has not
    /// reached yet.
    private var undecided: [ProducerID: LatestValues] = [:]
    /// The offset up to which the other replica's batches have been processed.
    private var position = Offset.zero
    /// The gap in which the log has lost records, or nil if no loss has been found.
    public private(set) var lostGap: Range<Offset>?

    /// Creates a comparison that has not read any batch yet.
    ///
    /// - Parameter gaps: The offset gaps to examine, in ascending order. The other replica's log must start at or
    ///   before the first gap.
    /// - Parameter isCompacted: True if the topic or the local log is known to be compacted.
    /// - Parameter committedEnd: An offset above all committed records. The search for later records ends there.
    public init(gaps: [Range<Offset>], isCompacted: Bool, committedEnd: Offset) {
        self.gaps = gaps
        self.isCompacted = isCompacted
        self.committedEnd = committedEnd
    }

    /// The offset from which the other replica's batches are needed next, or nil if the comparison has ended.
    public var nextOffset: Offset? {
        guard lostGap == nil else { return nil }
        if keyCount > 0, position < committedEnd { return position }
        return gaps.first { $0.upperBound > position }.map { max($0.lowerBound, position) }
    }

    private var keyCount: Int { undecided.values.reduce(committed.count) { $0 + $1.count } }

    /// Processes the records that the other replica has returned for `nextOffset`. Returns false if the records contain
    /// no new batch, or if a batch is corrupt.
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
        if lostGap == nil, position >= committedEnd {
            lostGap = committed.values.min { $0.lowerBound < $1.lowerBound }
        }
        return position > requested
    }

    private mutating func process(_ batch: RecordBatchView) throws(RecordBatchError) {
        let index = gaps.firstIndexAfter { $0.upperBound > batch.baseOffset }
        let gap = index < gaps.count && gaps[index].contains(batch.lastOffset) ? gaps[index] : nil
        if let gap, !isCompacted, batch.baseOffset <= gap.lowerBound, batch.header.hasAllRecords {
            lostGap = gap
        } else if batch.isControl {
            let values = undecided.removeValue(forKey: batch.producerID) ?? [:]
            guard try batch.endTransactionMarker()?.isCommit == true else { return }
            committed.merge(values) { _, new in new }
        } else if gap != nil || keyCount > 0 {
            try processRecords(of: batch, in: keyCount < Self.keysMax ? gap : nil)
        }
    }

    private mutating func processRecords(of batch: RecordBatchView, in gap: Range<Offset>?)
        throws(RecordBatchError)
    {
        let producers = Array(undecided.keys)
        var records = try batch.records()
        while let record = try records.next() {
            guard let key = record.key else { continue }
            // A hash collision can only hide a loss. It cannot make the comparison report a false loss.
            let hash = UInt64(key.crc32c(0..<key.count)) << 32 | UInt64(key.count)
            committed[hash] = nil
            for producer in producers { undecided[producer]?[hash] = nil }
            undecided[batch.producerID]?[hash] = nil
            // A missing tombstone is no evidence of a loss, because the replicas remove tombstones at different times.
            guard let gap, record.value != nil else { continue }
            if batch.isTransactional {
                undecided[batch.producerID, default: [:]][hash] = gap
            } else {
                committed[hash] = gap
            }
        }
    }
}

internal import Bytes
package import Model
package import Records

/// The check that a mirror has missed no tombstone in a partition. The check runs after the mirror has read offset gaps
/// that compaction left in the source cluster's log (docs/design/mirror.md).
///
/// The check reads the local log and the source's log side by side, and tracks the local records that the source no
/// longer has. For each such record, the local log must have a later record with the same key. Otherwise the source has
/// removed that key's tombstone before the mirror copied the tombstone. The result does not depend on
/// `delete.retention.ms`.
package struct TombstoneCheck {
    package enum Verdict: Equatable {
        case pending
        case passed
        /// The source cluster has deleted the key of the record at this offset, and the local log lacks the tombstone.
        case missed(Offset)
    }

    /// The offset from which the next fetch must read the source cluster's log.
    package private(set) var position = Offset.zero
    /// The offset below which the check examines the local records. A missed tombstone can affect only records below
    /// this offset.
    private let checkedEnd: Offset
    /// The maximum number of entries in `removed`. If `removed` is full, a further pass over the log checks the
    /// remaining records.
    private let keysMax: Int
    /// The local records that compaction has removed in the source cluster, and for which no later local record with
    /// the same key has been found yet.
    private var removed = LatestValues()
    /// The end offset of the records that the current pass over the log checks.
    private var passEnd: Offset
    /// The offset at which the search for later records with the same key ends.
    ///
    /// When the source cluster's compaction has removed a record, `TombstoneCheck` searches for the later record that
    /// has replaced it. The value is a high watermark of the source cluster, so that later record must lie below this
    /// offset.
    private var searchEnd = Offset.zero
    /// The offset of a local record whose tombstone the mirror may have missed. The source cluster seems to have
    /// deleted the record, but the local log has no tombstone for it. The previous pass over the log found this record,
    /// and the current pass must confirm the finding.
    private var suspect: Offset?

    package init(below end: Offset, keysMax: Int = 1 << 18) {
        (checkedEnd, passEnd, self.keysMax) = (end, end, keysMax)
    }

    /// Raises `searchEnd` to the source cluster's `highWatermark`.
    ///
    /// When the source's compaction has removed a record, `TombstoneCheck` searches up to `searchEnd` for a later
    /// record with the same key. That later record can be anywhere below the high watermark.
    mutating func extendSearch(to highWatermark: Offset) {
        searchEnd = max(searchEnd, highWatermark)
    }

    /// Makes the tombstone check skip the records below the log start offset `start`. These records need no check,
    /// because the mirror also deletes them from the local log.
    package mutating func skip(to start: Offset) {
        if start > position { (position, removed) = (start, LatestValues()) }
    }

    /// Compares the local records from `position` to `end` with the source cluster's records, and notes the records
    /// that compaction has removed in the source.
    ///
    /// - Parameters:
    ///   - local: The committed data batches of the local log in that range.
    ///   - source: The source's batches, which must cover that range.
    ///   - highWatermark: The source's high watermark in the response that contained `source`.
    package mutating func compare(
        _ local: [RecordBatchView], with source: [RecordBatchView], upTo end: Offset,
        highWatermark: Offset
    ) throws(RecordBatchError) {
        var remaining = source[...]
        for batch in local {
            remaining = remaining.drop { $0.nextOffset <= batch.baseOffset }
            let counterparts = remaining.prefix { $0.baseOffset < batch.nextOffset }
            let isKept = batch.baseOffset >= passEnd || counterparts.first?.crc == batch.crc
            if isKept, removed.isEmpty { continue }
            let kept = try isKept ? [] : Self.offsets(in: counterparts)
            var cursor = try batch.records()
            while let record = try cursor.next() {
                guard record.offset >= position, record.key != nil else { continue }
                let isRemoved =
                    !isKept && record.offset < passEnd && record.value != nil
                    && !kept.contains(record.offset)
                let canTrack = removed.count < keysMax
                removed.add(record, inTransactionOf: nil, isTracked: isRemoved && canTrack)
                guard isRemoved else { continue }
                if canTrack {
                    extendSearch(to: highWatermark)
                } else {
                    passEnd = record.offset
                }
            }
        }
        position = end
    }

    private static func offsets(in batches: ArraySlice<RecordBatchView>) throws(RecordBatchError)
        -> Set<Offset>
    {
        var offsets: Set<Offset> = []
        for batch in batches {
            var cursor = try batch.records()
            while let record = try cursor.next() { offsets.insert(record.offset) }
        }
        return offsets
    }

    /// Returns the current result of the check for missed tombstones. If a pass over the log has ended without a final
    /// result, this method starts the next pass.
    package mutating func conclude() -> Verdict {
        guard position >= passEnd, removed.isEmpty || position >= searchEnd else { return .pending }
        let first = removed.firstRetainedOffset
        if let first, first == suspect { return .missed(first) }
        guard first != nil || passEnd < checkedEnd else { return .passed }
        // Start another pass over the log. If the previous pass found a record whose tombstone is missing, the new pass
        // checks that record again. The second check is needed because local compaction may have removed both the
        // record and its tombstone during the previous pass.
        (position, suspect) = (first ?? passEnd, first)
        (removed, passEnd) = (LatestValues(), checkedEnd)
        return .pending
    }
}

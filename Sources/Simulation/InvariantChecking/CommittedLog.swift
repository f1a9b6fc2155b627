internal import Model

/// The committed part of a log, as read from the leader that committed it. All replicas are compared against it.
struct CommittedLog {
    private var fingerprints: [BatchFingerprint] = []
    /// The individual records of a compacted log, whose batches the cleaner may rewrite. Nil for other logs.
    private(set) var records: CommittedRecords?
    /// Returns the committed records of the source cluster's partition if this log mirrors a compacted partition, and
    /// nil otherwise.
    var sourceRecords: () -> CommittedRecords? = { nil }

    /// The highest log start offset of any replica. Data below it is neither required nor compared.
    var start = Offset.zero
    var end: Offset { max(fingerprints.last?.nextOffset ?? .zero, unseenEnd) }
    /// The offset up to which the log counts as committed, even if the invariant checker has not seen all the records.
    /// For example, the checker misses records in these cases:
    ///
    /// - The records were committed and deleted in the same event loop iteration.
    /// - The topic is mirrored, and the source cluster compacted the records away before the leader copied them.
    var unseenEnd = Offset.zero
    var isCompacted: Bool { records != nil }
    /// The leader epoch of the last committed batch.
    var lastEpoch: LeaderEpoch? { fingerprints.last?.leaderEpoch }

    /// The offset up to which each leader committed, by leader epoch.
    private var ends: [(epoch: LeaderEpoch, end: Offset)] = []

    /// Returns the highest end offset committed in `epoch` or earlier. The leader of `epoch` must have all records
    /// below it. A leader that learns of its election late may lack records that later leaders committed, even records
    /// from earlier epochs.
    func end(through epoch: LeaderEpoch) -> Offset {
        ends.lazy.filter { $0.epoch <= epoch }.map(\.end).max() ?? .zero
    }

    /// Returns the size of the committed batches that end above `offset`.
    func byteCount(from offset: Offset) -> Int {
        fingerprints[fingerprints.firstIndex(endingAfter: offset)...].reduce(0) { $0 + $1.size }
    }

    /// Appends batches that the leader of `epoch` committed.
    ///
    /// - Parameter moreRecords: The records in those batches, if the log is compacted.
    mutating func append(
        _ more: [BatchFingerprint], in epoch: LeaderEpoch,
        records moreRecords: [RecordFingerprint]? = nil
    ) {
        fingerprints += more
        if let moreRecords {
            records = records ?? CommittedRecords()
            records?.append(moreRecords)
        }
        if ends.last?.epoch == epoch { ends.removeLast() }
        ends.append((epoch, end))
    }

    /// Handles a high watermark that lies inside an offset gap of a mirrored partition, by counting the offsets below
    /// the high watermark as committed. Call this method before appending the batches in `range`.
    ///
    /// A high watermark inside a gap can arise as follows:
    ///
    /// 1. A follower in the destination cluster fetches some records from its leader.
    /// 2. The source cluster removes these records by compaction.
    /// 3. A new leader copies the source cluster's compacted log, and gets a gap in place of the records.
    /// 4. The high watermark advances only to the follower's log end offset, which lies inside the gap.
    ///
    /// - Parameter range: The newly committed offsets. The range ends at the high watermark.
    /// - Parameter log: The leader's log.
    mutating func includeMirroredGap(atEndOf range: Range<Offset>, in log: OnDiskLogView) {
        let gapStart = log.fingerprints(in: range).last?.nextOffset ?? range.lowerBound
        guard gapStart < range.upperBound, log.compactedEnd > range.upperBound,
            sourceRecords()?.mayAllBeRemoved(in: gapStart..<range.upperBound) == true
        else { return }
        unseenEnd = range.upperBound
    }

    /// Returns the offset up to which `log` has the committed batches. The offsets below its first segment count as
    /// present.
    func sharedEnd(with log: OnDiskLogView) -> Offset {
        let found = log.fingerprints(in: .zero..<end)
        if isCompacted {
            // Compaction changes the contents of batches, so compare only their leader epochs. This is sufficient: if
            // two logs have the same leader epoch at an offset, the logs have not diverged before that offset.
            let last = found.last { batch in
                fingerprints[fingerprints.firstIndex(endingAfter: batch.baseOffset)...].first?
                    .leaderEpoch == batch.leaderEpoch
            }
            // The committed part of a mirrored log can end with an offset gap, because the source cluster has compacted
            // these offsets. The gap has no batches to compare. So if `log` has the last batch before the gap, count
            // the gap as present too, up to `log.compactedEnd`.
            if sourceRecords() != nil, let last, last.nextOffset == fingerprints.last?.nextOffset {
                return min(log.compactedEnd, end)
            }
            return min(last?.nextOffset ?? log.start, end)
        }
        let expected = fingerprints[fingerprints.firstIndex(endingAfter: log.start)...]
        let shared = zip(found, expected).prefix { $0 == $1 }
        return min(shared.last?.0.nextOffset ?? log.start, end)
    }

    /// Discards batches from `offset` onward. Batches committed without an fsync can legitimately be lost, and so can
    /// the batches that the leader of an unclean election lacks.
    mutating func forget(from offset: Offset) {
        fingerprints.removeLast(fingerprints.count - fingerprints.firstIndex(endingAfter: offset))
        ends = ends.map { ($0.epoch, min($0.end, end)) }
        let keptEnd = end
        records?.forget(from: keptEnd)
    }

    /// Discards the committed records from `offset` on, as if they had never been written.
    ///
    /// This method differs from `forget(from:)` only for a compacted log. Suppose that a key has two records, and the
    /// newer record is discarded. After `forget(from:)`, a replica is allowed to lack the older record, because
    /// compaction may have removed it. After this method, the replica must still have the older record.
    mutating func rewind(to offset: Offset) {
        forget(from: offset)
        records = records?.withoutForgottenKeys
    }

    /// Describes how `log` differs from the committed batches in `range`. Returns nil if they match.
    func difference(from log: OnDiskLogView, in range: Range<Offset>) -> String? {
        let (from, to) = (max(range.lowerBound, start), min(range.upperBound, end))
        guard from < to else { return nil }
        let wanted = from..<to
        if let records { return (sourceRecords() ?? records).difference(from: log, in: wanted) }
        let found = log.fingerprints(in: wanted)
        // Batches below the log's own start offset were replaced by a snapshot.
        var index = fingerprints.firstIndex(endingAfter: max(wanted.lowerBound, log.start))
        for print in found {
            guard index < fingerprints.count, fingerprints[index] == print else {
                let committed =
                    index < fingerprints.count ? fingerprints[index].description : "nothing"
                return "\(print.description) where \(committed) is committed"
            }
            index += 1
        }
        guard index == fingerprints.count || fingerprints[index].baseOffset >= wanted.upperBound
        else {
            return "the log ends before the committed batch \(fingerprints[index].description)"
        }
        return nil
    }
}

internal import Model
internal import Ports

/// Maintenance of the log's `SegmentMarker` files (decision 0220).
///
/// Within `syncedSegments`, every sealed segment ends at the base offset of the next segment, unless an offset gap
/// marker explains the difference. The range grows after a flush, and that change is not synced, because a range that
/// is too small causes no false report. The range shrinks durably before any of its files is removed.
extension PartitionLog {
    /// Finds the markers among the file `names`. Apache Kafka does not maintain the markers, so they are removed if
    /// Kafka has used the log. The log's current offset gaps then count as valid.
    func loadMarkers(_ names: [String], wasUsedByKafka: Bool) throws(LogError) {
        markers = Set(names.compactMap { SegmentMarker($0) })
        if wasUsedByKafka, !markers.isEmpty {
            try removeMarkers(markers)
            try syncDirectory()
        }
        gaps.afterSegments = markers.filter { $0.kind == .offsetGap }
        markers.subtract(gaps.afterSegments)
        // A power failure during a rename may have left two ranges. Their intersection is valid in any case.
        let ranges = markers.filter { $0.kind == .syncedSegments }
        guard let marker = ranges.max() else { return }
        try removeMarkers(ranges.subtracting([marker]))
        markers.remove(marker)
        syncedSegments = marker.offsets
        if ranges.count > 1 {
            try limitSyncedSegments(
                below: ranges.map(\.offsets.upperBound).reduce(Offset(.max), min))
            try syncDirectory()
        }
    }

    /// Returns true if the sealed segment that ends at `nextOffset` is known to have been synced completely.
    func isSegmentSynced(upTo nextOffset: Offset) -> Bool {
        syncedSegments.map { $0.lowerBound < nextOffset && nextOffset <= $0.upperBound } ?? false
    }

    /// Durably ends `syncedSegments` at `end`. Call this before the segments from `end` on are changed.
    func limitSyncedSegments(below end: Offset) throws(LogError) {
        guard let range = syncedSegments, end < range.upperBound else { return }
        try setSyncedSegments(from: range.lowerBound, to: end)
        try syncDirectory()
    }

    /// Starts `syncedSegments` at `start`. The directory must be synced before the earlier segments are removed.
    func limitSyncedSegments(from start: Offset) throws(LogError) {
        guard let range = syncedSegments, start > range.lowerBound else { return }
        try setSyncedSegments(from: start, to: range.upperBound)
        flushState.directoryChanges += 1
    }

    private func setSyncedSegments(from start: Offset, to end: Offset) throws(LogError) {
        let new = start < end ? SegmentMarker(.syncedSegments, start..<end) : nil
        guard let range = syncedSegments else {
            try new?.create(in: directory, on: fileSystem)
            syncedSegments = new?.offsets
            return
        }
        let path = SegmentMarker(.syncedSegments, range).path(in: directory)
        do throws(FileError) {
            if let new {
                try fileSystem.rename(path, to: new.path(in: directory))
                syncedSegments = new.offsets
                return
            }
        } catch {
            // Deleting segments must work on a full disk. A later flush creates the marker again.
            guard error.kind == .noSpace || error.kind == .notFound else { throw .file(error) }
        }
        try removeIfPresent(path)
        syncedSegments = nil
    }

    /// Updates the markers after a flush, if the flush may have changed them.
    func updateMarkers(after request: FlushRequest) {
        let hasNewSegment = syncedSegments?.upperBound ?? segments[0].baseOffset < active.baseOffset
        if request.isCheckpoint || hasNewSegment || areMarkersStale { refreshMarkers() }
    }

    /// Updates the markers. A failure does not affect the records, so the next flush retries the update.
    func refreshMarkers() {
        do throws(LogError) {
            try updateMarkers()
            areMarkersStale = false
        } catch {
            areMarkersStale = true
        }
    }

    /// Makes the markers describe the current segments. Syncs the directory only for a new offset gap, which
    /// compaction has not recorded itself.
    private func updateMarkers() throws(LogError) {
        try recordAcceptedGaps()
        try extendSyncedSegments()
        let indexes = segments.filter { $0.transactionIndex.storedCount > 0 }.map {
            SegmentMarker(
                abortedTransactions: $0.transactionIndex.storedCount, inSegmentAt: $0.baseOffset)
        }
        for marker in indexes where !markers.contains(marker) {
            try marker.create(in: directory, on: fileSystem)
            markers.insert(marker)
        }
        // Segment files that are being deleted, or that an operator restores, still need their markers.
        guard !hasMissingRecords, removals.allSatisfy(\.isRenamed) else { return }
        let unused = segments.filter { $0.recordsEnd < $0.nextOffset }.map {
            $0.recordsEnd..<$0.nextOffset
        }
        let obsolete = gaps.afterSegments.filter { gap in
            !unused.contains { gap.offsets.overlaps($0) }
        }
        try removeMarkers(markers.subtracting(indexes).union(obsolete))
    }

    private func extendSyncedSegments() throws(LogError) {
        let synced = syncedSegments ?? segments[0].baseOffset..<segments[0].baseOffset
        // The file of the segment that follows the range must be durable too, because its absence counts as a loss.
        let isDirectorySynced = flushState.directorySynced >= flushState.directoryChanges
        let limit = flushState.waiting.reduce(durableOffset - (isDirectorySynced ? 0 : 1)) {
            min($0, $1.end - 1)
        }
        guard let end = segments.last(where: { $0.isOnDisk && $0.baseOffset <= limit })?.baseOffset,
            end > synced.upperBound
        else { return }
        try setSyncedSegments(from: synced.lowerBound, to: end)
    }

    func removeMarkers(_ removed: Set<SegmentMarker>) throws(LogError) {
        for marker in removed.sorted() {
            try removeIfPresent(marker.path(in: directory))
            markers.remove(marker)
            gaps.afterSegments.remove(marker)
        }
    }
}

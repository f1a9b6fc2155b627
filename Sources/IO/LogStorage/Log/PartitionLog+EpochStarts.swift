internal import LogDirectories
public import Model
internal import Ports
internal import Records

/// The methods that preserve *compacted epoch starts*, which are start offsets of leader epochs whose batches
/// compaction has removed.
///
/// A replica that copies a compacted log cannot derive these offsets from the batches. In Kafka, the replica assumes
/// that an epoch starts at its first remaining batch. If that replica becomes the leader, it reports a too high end
/// offset for the previous epoch, and a former leader keeps its uncommitted records (KIP-101). A Martlet replica
/// therefore copies the epoch starts with the batches. The leader epoch checkpoint is their only copy on disk.
extension PartitionLog {
    /// Returns the leader epochs that start at or after `start` and before `end`, for a replica that copies the batches
    /// of these offsets.
    public func epochStarts(from start: Offset, upTo end: Offset) -> [LeaderEpochCache.Entry] {
        Array(epochs.entries(from: start, upTo: end))
    }

    /// Returns the leader epoch cache that results from appending the batches of `headers`, or nil if the batches alone
    /// determine that cache. Ignores the entries of `starts` that lie in no offset gap or contradict the batches.
    func epochCache(afterAppending headers: [RecordBatchHeader], starts: [LeaderEpochCache.Entry])
        -> LeaderEpochCache?
    {
        guard !starts.isEmpty else { return nil }
        var (next, end, remaining) = (epochs, logEndOffset, starts[...])
        var hasCompactedStart = false
        for header in headers {
            while let entry = remaining.first, entry.startOffset < header.baseOffset {
                remaining.removeFirst()
                guard entry.startOffset >= end, entry.epoch > next.latest?.epoch ?? .none,
                    entry.epoch <= header.partitionLeaderEpoch
                else { continue }
                next.assign(entry.epoch, at: entry.startOffset)
                (end, hasCompactedStart) = (entry.startOffset.next, true)
            }
            next.assign(header.partitionLeaderEpoch, at: header.baseOffset)
            end = header.nextOffset
        }
        return hasCompactedStart ? next : nil
    }

    /// Durably writes the leader epochs of batches that are about to be appended. Blocks briefly on disk I/O. Recovery
    /// removes the epochs whose batches have not reached the log.
    func saveEpochsBeforeAppend(_ next: LeaderEpochCache) throws(LogError) {
        try ensureFilesExist()
        flushState.epochsChanged += 1
        let file = LeaderEpochFile(in: directory, on: fileSystem)
        try onDisk { () throws(FileError) in try file.write(next.entries, isDurable: true) }
    }

    /// Returns true if the leader epoch checkpoint has an entry that a truncation has removed from the log.
    func epochFileListsTruncatedEpoch() throws(LogError) -> Bool {
        guard isOnDisk, !areEpochsSaved else { return false }
        // A power loss can still bring back the previous version of the file.
        guard flushState.pendingCheckpoint == nil else { return true }
        let stored: [LeaderEpochCache.Entry]
        do throws(LogError) {
            stored = try LeaderEpochFile(in: directory, on: fileSystem).read() ?? []
        } catch {
            // Recovery restores no entry from a corrupt file.
            guard case .corruptFile = error else { throw error }
            return false
        }
        let current = Set(epochs.entries)
        return stored.contains { $0.startOffset >= logStartOffset && !current.contains($0) }
    }

    /// Adds the compacted epoch starts of `stored` to a leader epoch cache that recovery has rebuilt from the batches.
    func restoreCompactedEpochStarts(from stored: LeaderEpochCache) throws(LogError) {
        let rebuilt = Set(epochs.entries)
        var restored: [LeaderEpochCache.Entry] = []
        for entry in stored.entries where !rebuilt.contains(entry) {
            guard entry.startOffset >= segments[0].baseOffset,
                entry.epoch > epochs.epoch(at: entry.startOffset) ?? .none,
                let next = try firstHeader(from: entry.startOffset),
                entry.startOffset < next.baseOffset, entry.epoch <= next.partitionLeaderEpoch
            else { continue }
            restored.append(entry)
        }
        guard !restored.isEmpty else { return }
        let all = (epochs.entries + restored).sorted { $0.startOffset < $1.startOffset }
        epochs.removeAll()
        for entry in all { epochs.assign(entry.epoch, at: entry.startOffset) }
    }

    /// Returns the header of the batch that contains or follows `offset`. Returns nil if the log has no such batch, or
    /// if the search reaches missing or corrupt records.
    func firstHeader(from offset: Offset) throws(LogError) -> RecordBatchHeader? {
        for segment in segments[segmentIndex(for: offset)...] {
            guard !segment.isMissing, segment.damage.isEmpty else { return nil }
            let header = try segment.withTemporarilyOpenFiles {
                () throws(LogError) -> RecordBatchHeader? in
                let position = try segment.position(of: offset)
                return position < segment.size ? try segment.header(at: position) : nil
            }
            if let header { return header }
        }
        return nil
    }
}

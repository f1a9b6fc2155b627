internal import Bytes
public import Model

/// The fields of a log's manifest that decide how replay treats the log's journal entries.
public struct ReplayTarget: Hashable, Sendable {
    /// The treatment of one journal entry.
    public enum Action: Hashable, Sendable {
        /// The log has already truncated or synced the entry's batches. Writing them could undo a truncation, a
        /// compaction or a deletion by retention.
        case ignore
        /// Write the entry's batches to the segment, except their first `syncedBytes` bytes. Replay also writes
        /// bytes that the segment seems to have, because a failed sync can leave those bytes only in the page cache.
        case write(syncedBytes: Int)
        /// The log was replaced by a copy of itself from before a truncation, and the entry was written after that
        /// truncation. Recovery must not write the entry to the log.
        case setAside
    }

    public var logID: UUID
    public var generation: Int64
    /// The base offset of the segment in which the log's synced data ends.
    public var syncedSegment: Offset
    /// The byte position in `syncedSegment` at which the synced data ends.
    public var syncedPosition: Int

    public init(logID: UUID, generation: Int64, syncedSegment: Offset, syncedPosition: Int) {
        self.logID = logID
        self.generation = generation
        self.syncedSegment = syncedSegment
        self.syncedPosition = syncedPosition
    }

    /// Returns the treatment of an entry that has this log's ID. A log only grows between two truncations, so the
    /// result does not depend on other entries.
    public func action(for entry: JournalEntry) -> Action {
        if entry.source.generation < generation { return .ignore }
        if entry.source.generation > generation { return .setAside }
        guard (entry.segment, entry.endPosition) > (syncedSegment, syncedPosition) else {
            return .ignore
        }
        let syncedBytes = entry.segment == syncedSegment ? syncedPosition - entry.position : 0
        return .write(syncedBytes: max(0, syncedBytes))
    }
}

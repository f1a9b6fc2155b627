internal import Bytes
public import Model

/// The fields of a log's manifest that decide how replay treats the log's journal entries.
public struct ReplayTarget: Hashable, Sendable {
    /// The action that journal replay takes for one journal entry.
    public enum Action: Hashable, Sendable {
        /// Skip the journal entry, because its batches were already synced in the segment or removed by a truncation.
        /// Writing the batches again could undo a truncation, a compaction or a deletion by retention.
        case ignore
        /// Write the journal entry's batches to the segment, except for the first `syncedBytes` bytes, which are
        /// already synced. Replay writes the remaining bytes even if the segment file seems to contain them, because
        /// after a failed sync these bytes may exist only in the page cache.
        case write(syncedBytes: Int)
        /// Recovery must not write the journal entry to the log, because the log has been replaced by an older copy of
        /// itself. The evidence is that the entry was written after a truncation, but the log's manifest does not show
        /// that truncation.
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

    /// Returns the action that journal replay takes for an entry of this log. The action does not depend on other
    /// journal entries, because a log only grows between two truncations.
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

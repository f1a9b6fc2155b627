internal import Bytes
public import Model

/// The state of a log that is needed to replay the write-ahead journal into that log. The state comes from the log's
/// manifest file, and determines which journal entries are written to the log.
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
        /// Do not write the journal entry to the log. The entry was written after a truncation that the log's manifest
        /// file does not record. This mismatch shows that someone has replaced the log's files with an older copy.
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

    /// Returns the action that journal replay takes for a journal entry of this log.
    ///
    /// The action does not depend on other entries. If the entry and the log have the same `generation`, the log has
    /// only grown since the entry was written. The entry's byte position in its segment then shows whether the log has
    /// already synced the entry's bytes.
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

internal import Bytes
public import Model

/// The information from a log's manifest file that is needed to replay the journal. The replay uses this information to
/// decide which journal entries it writes to the log.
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
        /// Do not write the journal entry to the log, because someone has replaced the log's files with an older copy.
        /// Replay detects this case by comparing generations: the journal entry has a higher generation than the log's
        /// manifest.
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

    /// Decides how to replay one entry of the journal into this log. The result does not depend on other entries.
    ///
    /// An entry refers to a byte position in a segment, and truncating the log can make that position invalid. The
    /// entry and the log therefore both store the log's `generation`. Replay writes the entry only if the two
    /// generations are equal, and skips the bytes that the log has already synced.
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

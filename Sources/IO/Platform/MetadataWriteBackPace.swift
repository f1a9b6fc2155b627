internal import Model

/// The schedule on which a flusher calls `syncfs` to write the file system's own metadata in small portions.
///
/// After an fsync, a file's changed metadata is durable in the file system's journal, but the extent, inode and
/// directory blocks themselves are still dirty. Linux writes all of these blocks in one burst every 30 seconds. With
/// 1,000 busy logs, that burst stalls a disk that allows 3,000 writes per second for half a second or more.
struct MetadataWriteBackPace {
    /// The flusher calls `syncfs` to write dirty file system metadata only if at least this many logs are waiting for a
    /// flush. Fewer logs produce so little dirty metadata that the kernel's own writeback does not delay produce
    /// acknowledgements.
    static let busyLogsMin = 128
    /// The number of fsyncs between two `syncfs` calls. Each fsync leaves about one dirty metadata block.
    static let syncsPerPortion = 128
    /// The pause after a `syncfs` call, as a multiple of the call's duration. The pause limits the share of time that
    /// the disk spends on `syncfs`. A call can be expensive, because it writes the dirty pages of all files, including
    /// the segments of topics that are configured not to sync.
    static let pauseFactor = 10

    private var syncCount = 0
    private var pauseEnd = Instant.zero

    /// Counts `count` more fsyncs of files and directories. Returns true if the caller should now call `syncfs` to
    /// write the file system's dirty metadata to disk.
    ///
    /// After a result of true, the caller must report the end of the `syncfs` call with `portionEnded`, even if it
    /// skips `syncfs`. Until then, this method returns false.
    mutating func recordSyncs(_ count: Int, busyLogs: Int, now: Instant) -> Bool {
        syncCount += count
        guard busyLogs >= Self.busyLogsMin, syncCount >= Self.syncsPerPortion, now >= pauseEnd
        else { return false }
        (syncCount, pauseEnd) = (0, .distantFuture)
        return true
    }

    /// Records that a `syncfs` call ran from `start` until `now`. The next call must wait for `pauseFactor` times that
    /// duration.
    mutating func portionEnded(since start: Instant, now: Instant) {
        pauseEnd = now + (now - start) * Self.pauseFactor
    }
}

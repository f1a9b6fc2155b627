internal import Model

/// The schedule on which a flusher calls `syncfs` to write the file system's own metadata in small portions.
///
/// After an fsync, a file's changed metadata is durable in the file system's journal, but the extent, inode and
/// directory blocks themselves are still dirty. Linux writes all of these blocks in one burst every 30 seconds. With
/// 1,000 busy logs, that burst stalls a disk that allows 3,000 writes per second for half a second or more.
struct MetadataWriteBackPace {
    /// `syncfs` calls are scheduled only while at least this many logs are waiting for a flush. Fewer logs produce so
    /// little dirty file system metadata that the kernel can write it in one burst without delaying acknowledgements.
    static let busyLogsMin = 128
    /// The number of fsyncs between two `syncfs` calls. Each fsync leaves about one dirty metadata block.
    static let syncsPerPortion = 128
    /// The pause after a `syncfs` call, as a multiple of the call's duration. The pause limits the share of time that
    /// the disk spends on `syncfs`. A call can be expensive, because it writes the dirty pages of all files, including
    /// the segments of topics that are configured not to sync.
    static let pauseFactor = 10

    private var syncCount = 0
    private var pauseEnd = Instant.zero

    /// Records that `count` files and directories were synced. Returns true if a `syncfs` call is due.
    ///
    /// If this method returns true, the caller must later call `portionEnded`, even if the caller skips the `syncfs`
    /// call. Until then, no further `syncfs` call becomes due.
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

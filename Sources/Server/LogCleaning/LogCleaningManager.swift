package import Model
package import Replicas

/// Runs the log cleaner and the log scrubber of one shard, and notifies them of corruption.
package final class LogCleaningManager: CorruptionListener {
    private let replicaManager: ReplicaManager
    private var cleaner: LogCleaner?
    private var scrubber: LogScrubber?

    package init(_ replicaManager: ReplicaManager) { self.replicaManager = replicaManager }

    /// Starts the periodic log cleaner and log scrubber.
    package func startCleaning() {
        let cleaner = LogCleaner(replicaManager: replicaManager)
        self.cleaner = cleaner
        cleaner.start()
        let scrubber = LogScrubber(replicaManager: replicaManager)
        self.scrubber = scrubber
        scrubber.start()
    }

    /// Notifies the log cleaner that a log's corrupt segments have been repaired or replaced.
    package func corruptionRepaired(in key: PartitionKey) { cleaner?.markRepaired(key) }

    /// Discards the corruption state of a partition whose log was replaced.
    package func logReplaced(_ key: PartitionKey) {
        corruptionRepaired(in: key)
        scrubber?.clearCorruption(key)
        watchDamagedRanges(of: key)
    }

    package func watchDamagedRanges(of key: PartitionKey) {
        scrubber?.watchDamagedRanges(of: key)
    }

    package func watchCorruptRanges(of key: PartitionKey) { scrubber?.watchCorruptRanges(of: key) }

    /// Schedules a log scrubber check of an offset range in which a read found corrupt data.
    package func reportCorruption(in key: PartitionKey, _ range: Range<Offset>) {
        scrubber?.scheduleUrgentCheck(at: key, range)
    }
}

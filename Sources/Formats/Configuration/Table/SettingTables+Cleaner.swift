extension SettingTables {
    /// The broker settings for the log cleaner.
    @_optimize(none) static var cleaner: [Setting] {
        [
            .long(
                "log.cleaner.backoff.ms", 15_000, valid: .atLeast(0), update: .clusterWide,
                "Time that the log cleaner waits when there are no logs to compact."),
            .long(
                "log.cleaner.dedupe.buffer.size", 134_217_728, valid: .atLeast(1_048_577),
                update: .clusterWide,
                "Total memory for the log cleaner's offset maps, in bytes. It must exceed 1 MiB "
                    + "for each of log.cleaner.threads."),
            .long(
                "log.cleaner.delete.retention.ms", 86_400_000, valid: .atLeast(0),
                update: .clusterWide,
                "How long a compacted log retains tombstones."),
            .boolean("log.cleaner.enable", true, "Whether logs are compacted."),
            .double(
                "log.cleaner.io.buffer.load.factor", 0.9, update: .clusterWide,
                "Maximum load factor of the log cleaner's offset map."),
            .int(
                "log.cleaner.io.buffer.size", 524_288, valid: .atLeast(0), update: .clusterWide,
                "Total memory for Kafka's log cleaner I/O buffers. Accepted, but has no effect."),
            .double(
                "log.cleaner.io.max.bytes.per.second", .greatestFiniteMagnitude,
                update: .clusterWide,
                "Maximum combined read and write rate of the log cleaner."),
            .long(
                "log.cleaner.max.compaction.lag.ms", .max, valid: .atLeast(1), update: .clusterWide,
                "Maximum time that a record stays ineligible for compaction."),
            .double(
                "log.cleaner.min.cleanable.ratio", 0.5, valid: .fraction(0...1),
                update: .clusterWide,
                "Minimum ratio of dirty bytes to total bytes at which a log is compacted."),
            .long(
                "log.cleaner.min.compaction.lag.ms", 0, valid: .atLeast(0), update: .clusterWide,
                "Minimum time that a record stays uncompacted."),
            .int(
                "log.cleaner.threads", 1, valid: .atLeast(1), update: .clusterWide,
                "Number of threads per log directory that compact and scrub logs."),
        ]
    }
}

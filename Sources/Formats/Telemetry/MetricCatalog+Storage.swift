extension MetricCatalog {
    public static let logSize = MetricDefinition(
        "kafka_log_log_size", .gauge, labels: ["topic", "partition"],
        "Size of a replica's log, in bytes.")
    public static let flushes = MetricDefinition(
        "kafka_log_logflushstats_logflushrateandtimems", .summary(scale: 1e-6),
        "Count and duration of log flushes, in milliseconds.")
    public static let flushedFiles = MetricDefinition(
        "martlet_flush_files", .summary(scale: 1),
        "Files made durable by one group commit.")
    public static let journaledCommits = MetricDefinition(
        "martlet_journal_commits_total", .counter,
        "Commits of a partition that the journal made durable.")
    public static let journalRejections = MetricDefinition(
        "martlet_journal_rejected_commits_total", .counter,
        "Small commits that synced their segments because the journal or the disk was full.")
    public static let journalLiveBytes = MetricDefinition(
        "martlet_journal_live_bytes", .gauge, labels: ["directory"],
        "Bytes of a log directory's journal whose segments have not been synced yet.")

    public static let directoryFreeBytes = MetricDefinition(
        "martlet_log_directory_free_bytes", .gauge, labels: ["directory"],
        "Free space on the file system of a log directory, in bytes.")
    public static let directoryTotalBytes = MetricDefinition(
        "martlet_log_directory_total_bytes", .gauge, labels: ["directory"],
        "Size of the file system of a log directory, in bytes.")
    public static let directoryFreeInodes = MetricDefinition(
        "martlet_log_directory_free_inodes", .gauge, labels: ["directory"],
        "Free inodes of the file system of a log directory, if the file system limits them.")
    public static let directoryTotalInodes = MetricDefinition(
        "martlet_log_directory_total_inodes", .gauge, labels: ["directory"],
        "All inodes of the file system of a log directory, if the file system limits them.")
    public static let fullDirectories = MetricDefinition(
        "martlet_full_log_directories", .gauge,
        "Log directories that reject appends because their disk is full.")
    public static let stalledDirectories = MetricDefinition(
        "martlet_stalled_log_directories", .gauge,
        "Log directories, including the metadata log's, with a sync that exceeds log.flush.stall.ms."
    )
    public static let maxDirtyPercent = MetricDefinition(
        "kafka_log_logcleanermanager_max_dirty_percent", .maximum,
        "Highest dirty ratio of any compacted log, in percent.")
    public static let uncleanablePartitions = MetricDefinition(
        "kafka_log_logcleanermanager_uncleanable_partitions_count", .gauge,
        labels: ["logDirectory"],
        "Logs that cannot be compacted because they contain a corrupt batch.")
    public static let maxCompactionDelay = MetricDefinition(
        "kafka_log_logcleaner_max_compaction_delay_secs", .maximum,
        "Longest time by which compaction has exceeded max.compaction.lag.ms, in seconds.")
    public static let cleanerRecopyPercent = MetricDefinition(
        "kafka_log_logcleaner_cleaner_recopy_percent", .maximum,
        "Bytes written by the last compaction, as a percentage of the bytes that it read.")
    public static let maxCleanTime = MetricDefinition(
        "kafka_log_logcleaner_max_clean_time_secs", .maximum,
        "Seconds that the last compaction took.")
    public static let cleanings = MetricDefinition(
        "martlet_log_cleanings", .summary(scale: 1e-6),
        "Count and duration of log compactions, in milliseconds.")
    public static let cleanerBytes = MetricDefinition(
        "martlet_log_cleaner_bytes_total", .counter, labels: ["direction"],
        "Bytes that compactions read and wrote.")

    public static let offlineDirectories = MetricDefinition(
        "kafka_log_logmanager_offlinelogdirectorycount", .gauge,
        "Log directories that failed; their replicas are offline until a restart.")
    public static let cordonedDirectories = MetricDefinition(
        "kafka_log_logmanager_cordonedlogdirectorycount", .gauge,
        "Log directories that receive no new replicas because of cordoned.log.dirs.")

    public static let remainingLogs = MetricDefinition(
        "kafka_log_logmanager_remaininglogstorecover", .gauge, labels: ["dir"],
        "Logs in a directory that remain to be loaded at startup.")
    public static let remainingSegments = MetricDefinition(
        "kafka_log_logmanager_remainingsegmentstorecover", .gauge, labels: ["dir", "threadNum"],
        "Segments that remain to be recovered in a recovery thread's current log.")

    public static let scrubbedBytes = MetricDefinition(
        "martlet_log_scrubbed_bytes_total", .counter,
        "Bytes of inactive segments that the scrubber checked for corruption.")
    public static let repairedSegments = MetricDefinition(
        "martlet_log_repaired_segments_total", .counter,
        "Corrupt segments that were repaired.")
    public static let corruptSegments = MetricDefinition(
        "martlet_log_damaged_segments", .gauge,
        "Corrupt segments that have not been repaired yet.")
    public static let setAsideEntries = MetricDefinition(
        "martlet_set_aside_entries", .gauge, labels: ["impact"],
        "Logs or parts of logs that the node has set aside: lost, committed, possibly-committed or no-loss."
    )
    public static let setAsideBytes = MetricDefinition(
        "martlet_set_aside_bytes", .gauge, labels: ["impact"],
        "Disk space of the set-aside entries, in bytes.")
    public static let deletedTopicBytes = MetricDefinition(
        "martlet_deleted_topic_bytes", .gauge,
        "Disk space of the logs that the broker retains for deleted topics, in bytes.")

    static let storageTable: [MetricDefinition] = [
        logSize, flushes, flushedFiles, fullDirectories, stalledDirectories, offlineDirectories,
        cordonedDirectories, directoryFreeBytes, directoryTotalBytes,
        directoryFreeInodes, directoryTotalInodes,
        remainingLogs, remainingSegments, journaledCommits, journalRejections, journalLiveBytes,
        maxDirtyPercent, uncleanablePartitions, maxCompactionDelay, cleanerRecopyPercent,
        maxCleanTime, cleanings, cleanerBytes,
        scrubbedBytes, repairedSegments, corruptSegments,
        setAsideEntries, setAsideBytes, deletedTopicBytes,
    ]
}

extension SettingTables {
    /// The settings for the metadata log.
    @_optimize(none) static var metadataLog: [Setting] {
        [
            .long(
                "internal.metadata.delete.delay.millis", 60_000, isInternal: true,
                "Delay before old metadata log files are removed."),
            .int(
                "internal.metadata.log.segment.bytes", nil, isInternal: true,
                "Segment size of the metadata log, for tests."),
            .int(
                "internal.metadata.max.batch.size.in.bytes", 8_388_608, isInternal: true,
                "Maximum batch size of the metadata log, for tests."),
            .string(
                "metadata.log.dir", nil,
                "Directory of the metadata log. Defaults to the first of log.dirs."),
            .long(
                "metadata.log.max.record.bytes.between.snapshots", 20_971_520, valid: .atLeast(1),
                "Number of metadata record bytes after which a snapshot is generated."),
            .long(
                "metadata.log.max.snapshot.interval.ms", 3_600_000, valid: .atLeast(0),
                "Maximum time between metadata snapshots if there are new records, or 0 to "
                    + "disable time-based snapshots."),
            .int(
                "metadata.log.segment.bytes", 1_073_741_824, valid: .atLeast(8_388_608),
                "Maximum size of a metadata log segment before it is rolled."),
            .long(
                "metadata.log.segment.ms", 604_800_000,
                "Maximum age of a metadata log segment before it is rolled."),
            .int(
                "metadata.max.idle.interval.ms", 60_000, valid: .atLeast(0),
                "How often an idle quorum leader writes a no-op record to keep lag measurable, "
                    + "or 0 to disable. Kafka's default is 500."),
            .long(
                "metadata.max.retention.bytes", 104_857_600,
                "Maximum combined size of the metadata log and its snapshots."
            ),
            .long(
                "metadata.max.retention.ms", 604_800_000,
                "Retention time of the metadata log and its snapshots."),
        ]
    }
}

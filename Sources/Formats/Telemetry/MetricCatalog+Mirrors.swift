/// The metrics of cluster mirrors. Each mirror is coordinated by one broker, and only that broker exports the mirror's
/// metrics. The metrics are absent if the mirror has no topics, or if all its topics have failed over.
extension MetricCatalog {
    public static let mirrorLagRecords = MetricDefinition(
        "martlet_mirror_lag_records", .gauge, labels: ["mirror"],
        "Offsets of the source that a mirror has not copied. The series is absent while that number is unknown."
    )
    public static let mirrorLagSeconds = MetricDefinition(
        "martlet_mirror_lag_seconds", .gauge, labels: ["mirror"],
        "Longest time since a partition of a mirror last had all records of the source.")
    public static let mirrorCutAge = MetricDefinition(
        "martlet_mirror_cut_age_seconds", .gauge, labels: ["mirror"],
        "Age of a mirror's newest cut, after which a failover loses the records. A paused or failed topic counts too."
    )

    static let mirrorsTable: [MetricDefinition] = [
        mirrorLagRecords, mirrorLagSeconds, mirrorCutAge,
    ]
}

/// The metrics of cluster mirrors. Only the broker that coordinates a mirror exports that mirror's series, and only
/// while the mirror has a topic that has not failed over.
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

extension MetricCatalog {
    public static let backupPointAge = MetricDefinition(
        "martlet_backup_restore_point_age_seconds", .gauge,
        "Age of the newest restore point of `martlet backup run`. Before its first point, the time since its start."
    )
    public static let backupVerifiedPointAge = MetricDefinition(
        "martlet_backup_verified_point_age_seconds", .gauge,
        "Age of the newest restore point whose objects were read back intact. Without such a point, the time since "
            + "the start of the backup.")
    public static let backupDamaged = MetricDefinition(
        "martlet_backup_damaged", .gauge,
        "1 from the discovery of a missing or corrupt object until a new full copy has a verified restore point."
    )
    public static let backupUnreadPartitions = MetricDefinition(
        "martlet_backup_unread_partitions", .gauge,
        "Partitions that the backup could not read for its newest restore point.")
    public static let backupStoredBytes = MetricDefinition(
        "martlet_backup_stored_bytes_total", .counter,
        "Bytes that the backup has written to the store.")
    public static let backupStoredObjects = MetricDefinition(
        "martlet_backup_stored_objects_total", .counter,
        "Objects that the backup has written to the store.")
    public static let backupRetries = MetricDefinition(
        "martlet_backup_retries_total", .counter,
        "Steps of the backup that failed and were repeated.")
    public static let backupMissedOffsets = MetricDefinition(
        "martlet_backup_missed_offsets_total", .counter,
        "Offsets that were deleted from the cluster before the backup had copied them.")
    public static let backupOmissions = MetricDefinition(
        "martlet_backup_omissions", .gauge,
        "Kinds of data that the newest restore point lacks, because the backup could not read them."
    )

    static let backupTable: [MetricDefinition] = [
        backupPointAge, backupVerifiedPointAge, backupDamaged, backupUnreadPartitions,
        backupStoredBytes, backupStoredObjects, backupRetries, backupMissedOffsets,
        backupOmissions,
    ]
}

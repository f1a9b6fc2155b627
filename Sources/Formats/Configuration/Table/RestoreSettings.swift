/// The names of the configs that `martlet restore` sets.
public enum RestoreSettings {
    /// The name of a topic config that holds a producer ID. While the topic is being restored from a backup, only that
    /// producer may write to the topic (docs/design/backup.md).
    public static let producerName = "restore.producer.id"
    /// The name of a cluster-wide config that records how the cluster was restored from a backup. The config identifies
    /// the restored point in time and the placement of the replicas. Only a restore with an explicit cluster ID sets
    /// this config (docs/design/backup.md).
    public static let planName = "restore.plan"
    /// The name of the topic config that limits which remote segments belong to a restored tiered topic. The limit
    /// excludes the segments that the original topic uploaded after the restore point (docs/design/backup.md).
    public static let boundaryName = "restore.remote.boundary"
}

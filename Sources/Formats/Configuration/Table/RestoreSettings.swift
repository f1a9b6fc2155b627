/// The names of the configs that `martlet restore` sets.
public enum RestoreSettings {
    /// The name of the topic config that holds the only producer ID that may write to a topic while the topic is being
    /// restored (docs/design/backup.md).
    public static let producerName = "restore.producer.id"
    /// The name of the cluster-wide config that records the restore point and the replica placement with which a
    /// cluster was restored. Only a restore with an explicit cluster ID sets this config (docs/design/backup.md).
    public static let planName = "restore.plan"
    /// The name of the topic config that limits which remote segments belong to a restored tiered topic. The limit
    /// excludes the segments that the original topic uploaded after the restore point (docs/design/backup.md).
    public static let boundaryName = "restore.remote.boundary"
}

/// The names of the configs that `martlet restore` sets.
public enum RestoreSettings {
    /// The topic config that names the only producer of a topic that is being restored (docs/design/backup.md).
    public static let producerName = "restore.producer.id"
    /// The cluster config that identifies the restore point and the replica placement of a cluster that was restored
    /// with a chosen cluster ID (docs/design/backup.md).
    public static let planName = "restore.plan"
    /// The topic config that separates the remote segments of a restored topic from the later segments of its source
    /// topic (docs/design/backup.md).
    public static let boundaryName = "restore.remote.boundary"
}

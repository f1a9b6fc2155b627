internal import Configuration
internal import InternalRecords
internal import Metadata
internal import Model

/// Checks that all nodes of a cluster were restored from a backup with the same restore point and the same replica
/// placement (docs/design/backup.md). These two settings are called the *restore plan*.
///
/// If the operator specifies a cluster ID for the restore, each node stores its plan in its bootstrap metadata records.
/// The first active controller writes its own plan to the metadata log as a cluster config. Each node then compares its
/// plan with that config.
struct RestorePlanCheck {
    private var ownPlan: String?

    init(bootstrap: [MetadataRecord]) {
        for case .config(let config) in bootstrap where config.name == RestoreSettings.planName {
            ownPlan = config.value
        }
    }

    /// Compares this node's restore plan (the restore point and the replica placement) with the cluster's restore plan,
    /// which is stored in `image`.
    ///
    /// - Returns: An error message if the two plans differ. The node must then stop. Nil if the plans are equal or if
    ///   either plan is missing.
    func mismatch(in image: MetadataImage) -> String? {
        guard let ownPlan,
            let plan = image.config(RestoreSettings.planName, of: ConfigResource(.broker, "")),
            plan != ownPlan
        else { return nil }
        return
            "This node was restored as \(ownPlan), but the cluster was restored as \(plan). Their logs do not "
            + "match. Empty the directories of this node, which discards their data, and restore it with the "
            + "--time, --brokers and --replication-factor of the cluster."
    }
}

internal import Configuration
internal import InternalRecords
internal import Metadata
internal import Model

/// The check that a node was restored from a backup with the same *restore plan* as the rest of its cluster
/// (docs/design/backup.md). A restore plan consists of the restore point and the replica placement.
///
/// A restore with an explicit cluster ID stores the plan as a cluster config in each node's bootstrap records. The
/// first active controller writes its own bootstrap records to the metadata log. That controller's plan thus becomes
/// the cluster's plan.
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
            + "match. Empty the directories of this node, and restore it with the --time, --brokers and "
            + "--replication-factor of the cluster."
    }
}

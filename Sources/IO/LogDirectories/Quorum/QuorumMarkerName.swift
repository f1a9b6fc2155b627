/// The names of the empty marker files that restrict a controller's participation in elections. Apache Kafka ignores
/// these files.
///
/// Some markers forbid the controller to vote. Their names must not start with a dot, because `cp *` skips such files.
/// A copy of the log directory would then lack the marker, and a controller could start on that copy and vote.
public enum QuorumMarkerName {
    /// The controller is known to have lost metadata records, and has not caught up with a leader yet.
    public static let dataLoss = "martlet_forgotten"
    /// The controller started with an empty metadata log, and has not caught up with a leader yet.
    public static let newVoter = "martlet_new_voter"
    /// `martlet restore` has written this node's partition logs. A restored node starts with partition logs but no
    /// metadata. This marker keeps the node from concluding that it has lost its metadata. The marker file is in the
    /// directory of the metadata log.
    public static let restored = ".martlet_restored"
}

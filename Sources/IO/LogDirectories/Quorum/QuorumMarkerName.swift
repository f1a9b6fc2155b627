/// The names of the empty marker files that restrict a controller's participation in elections. Apache Kafka ignores
/// these files.
///
/// The marker files that keep the controller from voting are not hidden files. A copy of a log directory with `cp -a
/// old/* new/` would skip a hidden marker file, and the controller could then vote although it must not.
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

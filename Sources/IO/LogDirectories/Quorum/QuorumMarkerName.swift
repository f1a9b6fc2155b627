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
    /// The marker file that shows that `martlet restore` has written the node's partition logs. Without this file,
    /// partition logs on a node without metadata would suggest that the node has lost its metadata. The file is inside
    /// the metadata log's own directory.
    public static let restored = ".martlet_restored"
}

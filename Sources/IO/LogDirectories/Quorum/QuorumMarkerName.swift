/// The names of the empty marker files that restrict a controller's participation in elections. Apache Kafka ignores
/// these files.
///
/// A marker file that keeps the controller from voting has a name without a leading dot. `cp -a old/* new/` skips the
/// hidden files of a log directory, and the loss of such a marker file would let the controller vote.
public enum QuorumMarkerName {
    /// The controller is known to have lost metadata records, and has not caught up with a leader yet.
    public static let dataLoss = "martlet_forgotten"
    /// The controller started with an empty metadata log, and has not caught up with a leader yet.
    public static let newVoter = "martlet_new_voter"
    /// `martlet restore` has written the node's partition logs. Partition logs without metadata then do not mean that
    /// the node has lost its metadata. This file is inside the metadata log's own directory.
    public static let restored = ".martlet_restored"
}

/// The names of the empty files that restrict a controller's part in elections. Apache Kafka ignores these files.
///
/// If the loss of a marker file would let the controller vote, that file is not hidden, because `cp -a old/* new/`
/// skips the hidden files of a log directory.
public enum QuorumMarkerName {
    /// The controller is known to have lost metadata records, and has not caught up with a leader yet.
    public static let dataLoss = "martlet_forgotten"
    /// The controller started with an empty metadata log, and has not caught up with a leader yet.
    public static let newVoter = "martlet_new_voter"
    /// `martlet restore` has written the node's partition logs, so their presence does not mean that the node has lost
    /// its metadata. This file is inside the metadata log's own directory.
    public static let restored = ".martlet_restored"
}

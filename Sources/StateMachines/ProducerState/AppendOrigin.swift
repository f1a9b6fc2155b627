/// The source of an appended batch, which determines how it is validated (Kafka's `AppendOrigin`).
public enum AppendOrigin: Hashable, Sendable {
    /// A batch from a producer. Its epoch and sequence numbers are validated, and duplicates are detected.
    case client
    /// A coordinator on this node, writing offsets or transaction markers. Epochs are checked; there are no sequences.
    case coordinator
    /// Replication from the partition leader, which has already validated the batch. Nothing is checked.
    case replication
    /// A replay of the local log at startup. Nothing is checked.
    case recovery

    /// True if the batch is already in the leader's log, so that rejecting it would make the replicas diverge.
    var isAlreadyValidated: Bool { self == .replication || self == .recovery }
}

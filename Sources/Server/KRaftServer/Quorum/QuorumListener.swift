public import InternalRecords
public import Metadata
public import Model
public import Raft

/// A committed batch of metadata records, as delivered to a `QuorumListener`.
public struct CommittedBatch: Sendable {
    /// Offset of the first record.
    public let baseOffset: Offset
    /// The records. Empty for a control batch, which still occupies offsets.
    public let records: [MetadataRecord]
    /// The position of the last record.
    public let position: MetadataPosition
}

/// A receiver of committed metadata and leader changes, like Kafka's `RaftClient.Listener`. All calls occur on the
/// metadata loop, in log order.
public protocol QuorumListener: AnyObject {
    /// Delivers a snapshot, which replaces all previously delivered state.
    func snapshotLoaded(_ records: [MetadataRecord], endingAt position: MetadataPosition)
    /// Delivers committed batches. Each batch is delivered once.
    func committed(_ batches: [CommittedBatch])
    /// Reports a new leader, a new term, or the absence of a leader.
    func leadershipChanged(_ leadership: LeaderAndTerm, address: QuorumAddress?)
    /// Reports that this node is the quorum leader, and that the listener has received all records of earlier Raft
    /// terms (leader epochs). The listener may now append records.
    ///
    /// - Parameters:
    ///   - predecessor: How the previous leader lost its leadership, if known.
    ///   - wipedVoters: The voters that have lost their disks, as detected during the election.
    func leadershipActive(
        in term: Term, after predecessor: PreviousLeaderExit?, wipedVoters: [BrokerID])
}

/// The way in which the previous quorum leader lost leadership. It is known only if its successor noticed the loss
/// without waiting for a timeout.
public enum PreviousLeaderExit: Equatable, Sendable {
    /// The leader responded to heartbeats until it stepped down at the given time.
    case steppedDown(Instant)
    /// The connection to the leader broke.
    case lost(LostLeader)
}

/// A leader of the quorum that this node followed until the connection to it broke.
public struct LostLeader: Equatable, Sendable {
    public let id: BrokerID
    /// The time at which the connection broke.
    public let since: Instant
    /// True if the leader's host closed the connection or refused a new connection. After a mere reset, the leader may
    /// still be running.
    public var hasExited = true
}

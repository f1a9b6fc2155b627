public import Bytes
public import Model

extension Raft {
    // Short names for the types that events and effects carry.
    public typealias Request = RaftRequest
    public typealias Response = RaftResponse
    public typealias RequestID = RaftRequestID
    public typealias RequestToken = RaftRequestToken
    public typealias Peer = RaftPeer
    public typealias VotersRecord = RaftVotersRecord

    /// An I/O action that the Raft state machine asks its caller (the driver) to perform. The driver completes each
    /// effect before it starts the next, and must not deliver an event while any effect is pending.
    public enum Effect: Equatable, Sendable {
        /// Write `quorum-state` and fsync it. No later effect may start until the file is durable (Raft §5).
        case persist(ElectionState)
        case send(RequestID, to: Peer, at: QuorumAddress, Request)
        /// The request timed out: close its connection, unless the connection is still being set up.
        case cancel(RequestID, to: Peer)
        case reply(RequestToken, Response)
        /// Read the batches in the offset range into the response and send it. Read at most `maxBytes`, but at least
        /// one batch.
        case replyWithRecords(RequestToken, Response.FetchResponse, Range<Offset>, maxBytes: Int)
        /// Read the byte range of the snapshot file into the response and send it.
        case replyWithSnapshot(RequestToken, Response.FetchSnapshotResponse, Range<Int64>)
        /// Append the first batch of the new leader's term, then call `appended`.
        case appendLeaderChange(LeaderChange)
        /// Append this voter set in the leader's term, then call `appended`, or `votersNotAppended` if the disk is
        /// full.
        case appendVoters(VotersRecord)
        /// Validate and append fetched batches, then call `appended` or `fetchedRecordsRejected`. The batches must
        /// start at the log end offset, and their epochs must not exceed the term.
        case appendFetched(SharedBytes, at: Offset, term: Term)
        case truncate(to: Offset)
        /// Create the file for a snapshot that will arrive in chunks. Call `snapshotRejected` if the disk has no space
        /// for the file or for a chunk.
        case beginSnapshot(OffsetAndEpoch)
        case writeSnapshot(OffsetAndEpoch, position: Int64, SharedBytes)
        /// The download is complete. Fsync and rename the file, delete the whole log, then call `snapshotInstalled`, or
        /// `snapshotRejected` if the snapshot is corrupt.
        case installSnapshot(OffsetAndEpoch, size: Int64)
        /// Delete a partially downloaded snapshot.
        case abandonSnapshot(OffsetAndEpoch)
        case highWatermarkAdvanced(to: Offset)
        /// The replica has caught up after losing log data. Later restarts no longer need to pass `hasLostLogData`.
        case lostLogDataRecovered
        /// The replica has caught up after it started with an empty log. Later restarts no longer pass `isNewVoter`.
        case newVoterCaughtUp
        case leadershipChanged(LeaderAndTerm)
        /// Write an entry to the process log.
        case report(DiagnosticEvent)
    }

    /// The contents of the first batch that a new leader appends (Kafka's `LeaderChangeMessage`).
    public struct LeaderChange: Equatable, Sendable {
        public let term: Term
        public let leader: BrokerID
        public let voters: [ReplicaKey]
        public let grantedBy: [ReplicaKey]
        /// The initial voters and `kraft.version` from the bootstrap snapshot. The first leader appends them too.
        public let bootstrap: Bootstrap?

        public struct Bootstrap: Equatable, Sendable {
            public let kraftVersion: Int16
            public let voters: VoterSet
        }
    }

    /// An anomaly or another event that is logged for the operator.
    public enum DiagnosticEvent: Equatable, Sendable {
        /// Two nodes were reported as leader of the same term, which means that a voter lost its persisted vote.
        case conflictingLeaders(term: Term, known: BrokerID, claimed: BrokerID)
        /// The leader's response required truncating committed records. The follower rejected it.
        case truncationBelowHighWatermark(to: Offset, highWatermark: Offset)
        /// The leader offered a snapshot that ends below the local high watermark. The follower rejected it.
        case snapshotBelowHighWatermark(OffsetAndEpoch, highWatermark: Offset)
        /// The leader received no Fetch from a majority of voters within the check-quorum timeout.
        case quorumLost(Term)
        case roleChanged(from: RoleName, to: RoleName, Term)
    }
}

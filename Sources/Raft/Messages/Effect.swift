public import Bytes
public import Model

extension Raft {
    /// Names one request that the mind sent. Unique as long as the process runs.
    public struct RequestID: Hashable, Sendable {
        public let rawValue: UInt64
        public init(rawValue: UInt64) { self.rawValue = rawValue }
    }

    /// Names one request that the mind was handed: the driver's, passed back with the answer.
    public struct RequestToken: Hashable, Sendable {
        public let rawValue: UInt64
        public init(_ rawValue: UInt64) { self.rawValue = rawValue }
    }

    /// A node to send to. Each is one connection with at most one request on it.
    public enum Peer: Hashable, Comparable, Sendable {
        case replica(BrokerID)
        /// The n-th of the configured bootstrap servers, whose id is not known.
        case bootstrap(Int)
    }

    /// Something for the driver to do. Effects are performed in order, each completed before the next begins;
    /// no event may be handed to the mind while any is left.
    public enum Effect: Equatable, Sendable {
        /// Write `quorum-state` and wait until it is durable: nothing after it may happen before (Raft §5).
        case persist(ElectionState)
        case send(RequestID, to: Peer, at: QuorumAddress, Request)
        /// The request timed out: close its connection, unless the connection is still being set up.
        case cancel(RequestID, to: Peer)
        case reply(RequestToken, Response)
        /// Read batches in `range` (no more bytes than told, at least one batch) into the answer and send it.
        case replyWithRecords(RequestToken, Response.FetchResponse, Range<Offset>, maxBytes: Int)
        /// Read `range` of the snapshot file into the answer and send it.
        case replyWithSnapshot(RequestToken, Response.FetchSnapshotResponse, Range<Int64>)
        /// Write the first batch of this leadership, then tell `appended`.
        case appendLeaderChange(LeaderChange)
        /// Write this voter set in the leader's term, then tell `appended`, or `votersNotAppended` if the disk is
        /// full.
        case appendVoters(VotersRecord)
        /// Check and append what a fetch brought, then tell `appended` or `fetchedRecordsRefused`. It must begin
        /// at the log end; batches of an epoch above the term are refused.
        case appendFetched(SharedBytes, at: Offset, term: Term)
        case truncate(to: Offset)
        /// Begin a file for a snapshot that will come in slices. If there is no room for it, or for a slice, tell
        /// `snapshotRefused`.
        case beginSnapshot(OffsetAndEpoch)
        case writeSnapshot(OffsetAndEpoch, position: Int64, SharedBytes)
        /// All of it is there: sync and name the file, drop the whole log, then tell `snapshotInstalled`, or
        /// `snapshotRefused` if it is damaged.
        case installSnapshot(OffsetAndEpoch, size: Int64)
        /// Throw away what was received of a snapshot.
        case abandonSnapshot(OffsetAndEpoch)
        case highWatermarkAdvanced(to: Offset)
        /// What this replica had forgotten is here again: its next start need know nothing of it.
        case remembers
        case leadershipChanged(LeaderAndTerm)
        /// For the log of the process.
        case report(Report)
    }

    /// What the first batch of a leadership says.
    public struct LeaderChange: Equatable, Sendable {
        public let term: Term
        public let leader: BrokerID
        public let voters: [ReplicaKey]
        public let grantedBy: [ReplicaKey]
        /// Written along by the first leader of a quorum whose voters were laid down by formatting.
        public let bootstrap: Bootstrap?

        public struct Bootstrap: Equatable, Sendable {
            public let kraftVersion: Int16
            public let voters: VoterSet
        }
    }

    /// A change of who votes, as one batch of the log.
    public struct VotersRecord: Equatable, Sendable {
        public let voters: VoterSet
        /// Written before the set where the level rises with it.
        public let kraftVersion: Int16?
    }

    /// Things that should not happen, and things an operator wants to know.
    public enum Report: Equatable, Sendable {
        /// Two nodes were named leader of one term: somebody's disk lost a vote.
        case conflictingLeaders(term: Term, known: BrokerID, claimed: BrokerID)
        /// The leader asked to cut committed records; refused.
        case truncationBelowHighWatermark(to: Offset, highWatermark: Offset)
        /// The leader offered a snapshot older than what is committed here; refused.
        case snapshotBelowHighWatermark(OffsetAndEpoch, highWatermark: Offset)
        /// A majority of voters has not fetched for too long.
        case quorumLost(Term)
        case roleChanged(from: RoleName, to: RoleName, Term)
    }
}

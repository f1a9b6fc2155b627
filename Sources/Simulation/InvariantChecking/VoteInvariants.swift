internal import Broker
internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

/// The voting invariants. This class observes the quorum's Vote requests and responses and records each vote.
///
/// A vote counts from the moment another node receives it, so a voter that loses power before its response arrives may
/// vote again. A candidate's vote for itself counts when another node receives its Vote request.
final class VoteInvariants {
    private struct Voter: Hashable {
        let node: BrokerID
        let directoryID: DirectoryID?
        let term: Int32
    }

    private struct PendingVoteRequest {
        let candidate: BrokerID
        /// The directory id of the voter that the request addresses, or nil if the request omits it.
        let voterDirectoryID: DirectoryID?
        let term: Int32
        let isPreVote: Bool
        let version: Int16
    }

    private struct Candidacy: Hashable {
        let candidate: BrokerID
        let term: Int32
    }

    private struct RequestKey: Hashable {
        let connection: UInt64
        let correlationID: Int32
    }

    private let violations: ViolationLog
    private let disks: NodeDiskRegistry
    private var votes: [Voter: BrokerID] = [:]
    private var lastVotes: [BrokerID: (voter: Voter, candidate: BrokerID)] = [:]
    /// The voters that granted a pre-vote, by candidate and term.
    private var preVoteGrants: [Candidacy: Set<BrokerID>] = [:]
    private var candidacies: Set<Candidacy> = []
    /// Called with the voter's id when a candidate receives a granted vote.
    var onVoteGranted: (BrokerID) -> Void = { _ in }
    private var pendingRequests: [RequestKey: PendingVoteRequest] = [:]
    /// The number of votes observed so far.
    private(set) var observedVoteCount = 0
    /// The number of voters, or 0 if unknown.
    var voterCount = 0

    init(_ disks: NodeDiskRegistry, _ violations: ViolationLog) {
        self.disks = disks
        self.violations = violations
    }

    /// Observes a request that arrived at a controller. `connection` is the number of the client's endpoint.
    func requestReceived(_ frame: SharedBytes, connection: UInt64) {
        guard frame.count > 8, frame.integer(at: 0, as: Int16.self) == ApiKey.vote.rawValue else {
            return
        }
        do throws(DecodeError) {
            var reader = ByteReader(frame)
            let header = try RequestHeader(request: &reader)
            let request = try VoteRequest(from: &reader, version: header.requestApiVersion)
            guard let partitionData = request.topics.first?.partitions.first else { return }
            let candidate = BrokerID(partitionData.replicaID)
            let key = RequestKey(connection: connection, correlationID: header.correlationID)
            pendingRequests[key] = PendingVoteRequest(
                candidate: candidate,
                voterDirectoryID: Self.directoryID(partitionData.voterDirectoryID),
                term: partitionData.replicaEpoch, isPreVote: partitionData.preVote,
                version: header.requestApiVersion)
            guard !partitionData.preVote else { return }
            recordCandidacy(
                candidate, Self.directoryID(partitionData.replicaDirectoryID),
                partitionData.replicaEpoch)
        } catch {
            // A malformed request is not a vote. The receiver rejects it too.
        }
    }

    private static func directoryID(_ uuid: UUID) -> DirectoryID? {
        uuid == .zero ? nil : DirectoryID(uuid)
    }

    private func recordCandidacy(_ candidate: BrokerID, _ directoryID: DirectoryID?, _ term: Int32)
    {
        recordVote(candidate, directoryID, votesFor: candidate, in: term)
        guard candidacies.insert(Candidacy(candidate: candidate, term: term)).inserted else {
            return
        }
        let granters = preVoteGrants[Candidacy(candidate: candidate, term: term - 1)] ?? []
        guard voterCount > 1, granters.count + 1 <= voterCount / 2 else { return }
        violations.report(
            .candidatesWinPreVote,
            "node \(candidate.rawValue) is a candidate in term \(term), and of \(voterCount) voters only "
                + "\(granters.map(\.rawValue).sorted()) granted its pre-vote")
    }

    /// True if any Vote request is still waiting for its response.
    var hasPendingRequests: Bool { !pendingRequests.isEmpty }

    /// Observes a response from the controller `node` that arrived at the client side of `connection`.
    func responseReceived(_ frame: SharedBytes, from node: BrokerID, connection: UInt64) {
        guard frame.count > 4 else { return }
        let key = RequestKey(
            connection: connection, correlationID: frame.integer(at: 0, as: Int32.self))
        guard let request = pendingRequests.removeValue(forKey: key) else { return }
        do throws(DecodeError) {
            let response = try decodeResponse(
                VoteResponse.self, version: request.version, from: frame
            ).message
            guard response.topics.first?.partitions.first?.voteGranted == true else { return }
            guard request.isPreVote else {
                recordVote(
                    node, request.voterDirectoryID, votesFor: request.candidate, in: request.term
                )
                return onVoteGranted(node)
            }
            preVoteGrants[
                Candidacy(candidate: request.candidate, term: request.term), default: []
            ].insert(node)
        } catch {
            // A malformed response is not a vote.
        }
    }

    /// Records an observed vote and checks that the voter votes only once in the term.
    ///
    /// - Parameter directoryID: The directory that stores the vote, or nil for the node's current one. A vote cast
    ///   before a disk was replaced may arrive after the replacement.
    func recordVote(
        _ node: BrokerID, _ directoryID: DirectoryID? = nil, votesFor candidate: BrokerID,
        in term: Int32
    ) {
        observedVoteCount += 1
        let present = disks.directoryIDs[node]
        let voter = Voter(node: node, directoryID: directoryID ?? present, term: term)
        guard let former = votes[voter] else {
            votes[voter] = candidate
            guard voter.directoryID == present else { return }
            if let last = lastVotes[node]?.voter, last.directoryID == voter.directoryID,
                last.term > term
            {
                return
            }
            lastVotes[node] = (voter, candidate)
            return
        }
        guard former != candidate else { return }
        violations.report(
            .oneVotePerTerm,
            "node \(node.rawValue) voted for \(former.rawValue) and for \(candidate.rawValue) in "
                + "term \(term)")
    }

    /// Stops checking that the node remembers its last vote.
    func forgetLastVote(of node: BrokerID) { lastVotes[node] = nil }

    /// Checks that a node still remembers its last observed vote, including after a restart.
    func observe(_ status: NodeQuorumStatus, of node: BrokerID) {
        guard let (voter, candidate) = lastVotes[node], status.term.rawValue <= voter.term,
            voter.directoryID == disks.directoryIDs[node]
        else { return }
        // A voter that knows the term's leader grants no further votes, so it does not have to remember its own.
        let isOfTerm = status.term.rawValue == voter.term
        if isOfTerm, status.leader != nil || status.voted == candidate { return }
        let prefix =
            "node \(node.rawValue) has voted for \(candidate.rawValue) in term \(voter.term)"
        guard isOfTerm else {
            return violations.report(
                .votesAreRemembered, "\(prefix), and is in term \(status.term.rawValue)")
        }
        let known = status.voted.map { "\($0.rawValue)" } ?? "no candidate"
        violations.report(.votesAreRemembered, "\(prefix), but its stored vote is for \(known)")
    }
}

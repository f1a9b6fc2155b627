internal import Broker
internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

/// The voting invariants. This class observes the quorum's Vote requests and responses and records each vote.
///
/// A vote counts from the moment another node receives it, so a voter that loses power before its response arrives may
/// vote again. A candidate's vote for itself counts when another node receives its Vote request.
final class VoteRules {
    private struct Voter: Hashable {
        let node: BrokerID
        let directoryID: DirectoryID?
        let term: Int32
    }

    private struct Question {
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

    private struct QuestionKey: Hashable {
        let connection: UInt64
        let correlationID: Int32
    }

    private let violations: Violations
    private let disks: NodeDisks
    private var votes: [Voter: BrokerID] = [:]
    private var lastVotes: [BrokerID: (voter: Voter, candidate: BrokerID)] = [:]
    /// The voters that granted a pre-vote, by candidate and term.
    private var promises: [Candidacy: Set<BrokerID>] = [:]
    private var candidacies: Set<Candidacy> = []
    /// Called with the voter's id when a candidate receives a granted vote.
    var whenGranted: (BrokerID) -> Void = { _ in }
    private var questions: [QuestionKey: Question] = [:]
    /// The number of votes observed so far.
    private(set) var heardCount = 0
    /// The number of voters, or 0 if unknown.
    var voterCount = 0

    init(_ disks: NodeDisks, _ violations: Violations) {
        self.disks = disks
        self.violations = violations
    }

    /// Observes a request that arrived at a controller. `connection` is the number of the client's endpoint.
    func requestHeard(_ frame: SharedBytes, connection: UInt64) {
        guard frame.count > 8, frame.integer(at: 0, as: Int16.self) == ApiKey.vote.rawValue else {
            return
        }
        do throws(DecodeError) {
            var reader = ByteReader(frame)
            let header = try RequestHeader(request: &reader)
            let request = try VoteRequest(from: &reader, version: header.requestApiVersion)
            guard let ask = request.topics.first?.partitions.first else { return }
            let candidate = BrokerID(ask.replicaID)
            let key = QuestionKey(connection: connection, correlationID: header.correlationID)
            questions[key] = Question(
                candidate: candidate, voterDirectoryID: Self.directoryID(ask.voterDirectoryID),
                term: ask.replicaEpoch, isPreVote: ask.preVote, version: header.requestApiVersion)
            guard !ask.preVote else { return }
            candidateHeard(candidate, Self.directoryID(ask.replicaDirectoryID), ask.replicaEpoch)
        } catch {
            // A malformed request is not a vote. The receiver rejects it too.
        }
    }

    private static func directoryID(_ said: UUID) -> DirectoryID? {
        said == .zero ? nil : DirectoryID(said)
    }

    private func candidateHeard(_ candidate: BrokerID, _ directoryID: DirectoryID?, _ term: Int32) {
        heard(candidate, directoryID, votesFor: candidate, in: term)
        guard candidacies.insert(Candidacy(candidate: candidate, term: term)).inserted else {
            return
        }
        let asked = promises[Candidacy(candidate: candidate, term: term - 1)] ?? []
        guard voterCount > 1, asked.count + 1 <= voterCount / 2 else { return }
        violations.report(
            .candidatesAskFirst,
            "node \(candidate.rawValue) is a candidate in term \(term), and of \(voterCount) voters only "
                + "\(asked.map(\.rawValue).sorted()) granted its pre-vote")
    }

    /// True if any Vote request is still waiting for its response.
    var isAnswerDue: Bool { !questions.isEmpty }

    /// Observes a response from the controller `node` that arrived at the client side of `connection`.
    func responseHeard(_ frame: SharedBytes, from node: BrokerID, connection: UInt64) {
        guard frame.count > 4 else { return }
        let key = QuestionKey(
            connection: connection, correlationID: frame.integer(at: 0, as: Int32.self))
        guard let question = questions.removeValue(forKey: key) else { return }
        do throws(DecodeError) {
            let answer = try decodeResponse(
                VoteResponse.self, version: question.version, from: frame
            ).message
            guard answer.topics.first?.partitions.first?.voteGranted == true else { return }
            guard question.isPreVote else {
                heard(
                    node, question.voterDirectoryID, votesFor: question.candidate, in: question.term
                )
                return whenGranted(node)
            }
            promises[
                Candidacy(candidate: question.candidate, term: question.term), default: []
            ].insert(node)
        } catch {
            // A malformed response is not a vote.
        }
    }

    /// - Parameter directoryID: The directory that stores the vote, or nil for the node's current one. A vote cast
    ///   before a disk was replaced may arrive after the replacement.
    func heard(
        _ node: BrokerID, _ directoryID: DirectoryID? = nil, votesFor candidate: BrokerID,
        in term: Int32
    ) {
        heardCount += 1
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

    /// Checks that a node still remembers its last observed vote, including after a restart.
    func observe(_ facts: QuorumFacts, of node: BrokerID) {
        guard let (voter, candidate) = lastVotes[node], facts.term.rawValue <= voter.term,
            voter.directoryID == disks.directoryIDs[node]
        else { return }
        // A voter that knows the term's leader grants no further votes, so it does not have to remember its own.
        let isOfTerm = facts.term.rawValue == voter.term
        if isOfTerm, facts.leader != nil || facts.voted == candidate { return }
        let said = "node \(node.rawValue) has voted for \(candidate.rawValue) in term \(voter.term)"
        guard isOfTerm else {
            return violations.report(
                .votesAreRemembered, "\(said), and is in term \(facts.term.rawValue)")
        }
        let known = facts.voted.map { "\($0.rawValue)" } ?? "no candidate"
        violations.report(.votesAreRemembered, "\(said), but its stored vote is for \(known)")
    }
}

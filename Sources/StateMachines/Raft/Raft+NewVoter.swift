public import Model

/// The election rules for a controller that started with an empty log (decision 0146).
///
/// Raft assumes that a voter never forgets its log. A majority of voters with wiped disks would elect a leader that
/// lacks committed records. Until a new voter has caught up with a leader, it therefore votes and campaigns only after
/// *all* other voters have reported their log positions, and only for a log that is as up to date as every reported
/// log. The positions come from ordinary Vote and Fetch requests, so Apache Kafka's nodes report them too.
extension Raft {
    /// The reason why a controller that started with an empty log takes no part in elections.
    public enum NewVoterWait: Equatable, Sendable {
        /// These voters have not reported their log positions.
        case voters([BrokerID])
        /// A node that is not a voter has a more up-to-date log than every voter.
        case longerLog(on: BrokerID, OffsetAndEpoch)
    }

    /// The reason why this replica supports no candidate, or nil if the rules for new voters allow an election.
    public var newVoterWait: NewVoterWait? {
        guard let newVoter, isVoter else { return nil }
        let unreported = unreportedVoters(newVoter)
        guard unreported.isEmpty else { return .voters(unreported) }
        let positions = newVoter.reports.filter { voters[$0.node] != nil }.map(\.position)
        guard let longest = newVoter.longest, longest.position > log.position,
            positions.allSatisfy({ $0 < longest.position })
        else { return nil }
        return .longerLog(on: longest.node, longest.position)
    }

    private func unreportedVoters(_ state: NewVoterState) -> [BrokerID] {
        otherVoters.map(\.key.id).filter { !state.hasReport(from: $0) }
    }

    /// Returns whether the rules for new voters allow this replica to support a candidate, which may be itself.
    ///
    /// - Parameters:
    ///   - position: The candidate's log position.
    ///   - previousTerm: The term that precedes the term of the election.
    func maySupportCandidate(at position: OffsetAndEpoch, after previousTerm: Term) -> Bool {
        guard let newVoter else { return true }
        return newVoter.phase == .complete && unreportedVoters(newVoter).isEmpty
            && newVoter.reports.allSatisfy { $0.position <= position }
            && previousTerm >= newVoter.lastForgottenTerm
    }

    /// Records the sender's log position if the request has a position and this replica is a new voter.
    mutating func recordLogPosition(in request: Request, now: Instant) {
        guard let state = newVoter else { return }
        let report: NewVoterState.Report
        switch request {
        case .vote(let vote): report = .init(node: vote.candidate.id, position: vote.position)
        case .fetch(let fetch):
            let position = OffsetAndEpoch(offset: fetch.offset, epoch: fetch.lastEpoch)
            report = .init(node: fetch.replica.id, position: position)
        case .beginEpoch, .endEpoch, .fetchSnapshot, .addVoter, .removeVoter, .updateVoter,
            .features:
            return
        }
        guard report.node.rawValue >= 0, report.node != configuration.id else { return }
        let isFromVoter = voters[report.node] != nil
        if isFromVoter, !state.hasReport(from: report.node) {
            // The voter has probably just started, and needs this replica's position. End the discovery backoff.
            discoverySince = nil
            discoveryNotBefore = min(discoveryNotBefore, now)
        }
        newVoter?.record(
            report, term: request.term, isVoter: isFromVoter, observersMax: Limit.observers)
    }

    /// Advances the wait for the other nodes' log positions. Called at the end of every event.
    mutating func advanceNewVoterWait(now: Instant) {
        guard var state = newVoter, state.phase != .complete else { return }
        if state.phase == .waitingForVoters, unreportedVoters(state).isEmpty {
            state.phase = .waitingForBrokers(until: brokerReportDeadline(state, now: now))
        }
        if case .waitingForBrokers(let deadline) = state.phase, deadline <= now {
            state.phase = .complete
            // All new voters reach this point together. A new random deadline prevents a split vote.
            if case .unattached(var unattached) = role, !otherVoters.isEmpty {
                unattached.electionDeadline = randomElectionDeadline(now: now)
                role = .unattached(unattached)
            }
        }
        newVoter = state
    }

    /// Returns the time until which the replica waits for the log positions of nodes that are not voters.
    private func brokerReportDeadline(_ state: NewVoterState, now: Instant) -> Instant {
        if log.end > .zero || state.reports.contains(where: { $0.position.offset > .zero }) {
            return now + Limit.brokerWaitInExistingCluster
        }
        let expectsOtherNodes = !configuration.isBroker || otherVoters.isEmpty
        return expectsOtherNodes ? state.startedAt + Limit.brokerWaitInNewCluster : now
    }

    /// Lifts the rules for new voters once this replica's log is durable up to a leader's high watermark.
    ///
    /// A leader has a high watermark only after it has committed a record of its own term. That high watermark covers
    /// every record that was ever committed (Raft §5.4.2).
    mutating func checkNewVoterCaughtUp(to leaderHighWatermark: Offset, _ effects: inout [Effect]) {
        guard newVoter != nil, leaderHighWatermark > .zero, leaderHighWatermark <= log.durableEnd,
            log.lastEpoch.rawValue == term.rawValue
        else { return }
        newVoter = nil
        effects.append(.newVoterCaughtUp)
    }

    /// The replica ID for this replica's Fetch requests. A replica that is known to have lost its whole log fetches as
    /// a consumer, because new voters must not take its empty log as a confirmation that the cluster is new.
    var fetchingKey: ReplicaKey {
        hasLostLogData && log.end == .zero ? ReplicaKey(BrokerID(Int32(-1))) : key
    }
}

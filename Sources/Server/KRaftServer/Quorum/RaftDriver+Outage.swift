internal import Configuration
internal import Health
internal import Model
internal import Ports
internal import Raft
internal import ServerCore
internal import Telemetry

/// Logging of elections and of a lost quorum (`QuorumOutage`).
extension RaftDriver {
    /// Records the start of a quorum outage, unless one is in progress. `leaderConfirmed` ends it.
    func beginOutage() {
        guard outage == nil else { return }
        outage = QuorumOutage(since: loop.now)
        scheduleOutageReport(after: QuorumOutage.reportDelay)
    }

    /// Returns the log level for a step of an election: info for its first occurrence in an outage, then debug.
    func logLevel(of transition: String) -> LogLevel {
        outage?.shouldLog(transition) == false ? .debug : .info
    }

    /// Records a response from another node. Only a leader responds to Fetch without an error.
    func trackResponse(_ response: Raft.Response, from peer: Raft.Peer) {
        guard outage != nil else { return }
        if case .replica(let id) = peer { outage?.responding.insert(id) }
        if case .fetch = response, response.error == .none { leaderConfirmed() }
    }

    /// Records whether a Fetch during an outage shows that a voter has lost its disk. A voter that has lost only its
    /// metadata log fetches as a consumer, and is not recorded.
    func trackWipedVoters(in request: Raft.Request) {
        guard outage != nil, case .fetch(let fetch) = request, raft.log.end > .zero,
            raft.voters[fetch.replica.id] != nil
        else { return }
        if fetch.offset == .zero {
            outage?.wipedVoters.insert(fetch.replica.id)
        } else if !raft.isLeader {
            // This node has sent no records, so the voter has its former disk again or has found another leader.
            outage?.wipedVoters.remove(fetch.replica.id)
        }
    }

    /// Ends the outage: this node has fetched from a leader, or has committed a record as the leader.
    func leaderConfirmed() {
        guard let ended = outage else { return }
        outage = nil
        node.health.isQuorumUnavailable = false
        if let outageTimer { loop.cancelTimer(outageTimer) }
        outageTimer = nil
        if ended.isReported { node.log.info("quorumAvailable", ["after": loop.now - ended.since]) }
    }

    private func scheduleOutageReport(after delay: Duration) {
        outageTimer = loop.scheduleTimer(at: loop.now + delay) { [weak self] in self?.reportOutage()
        }
    }

    /// The reason why this controller takes no part in elections after it started without metadata, and the remedy. Nil
    /// if the controller is not in that state.
    private var missingLogDiagnosis: QuorumOutage.Diagnosis? {
        if raft.configuration.isController, raft.log.end == .zero, store.dataLossMarker.exists {
            return QuorumOutage.lostMetadataDiagnosis
        }
        return raft.newVoterWait.map(QuorumOutage.diagnosis(of:))
    }

    private func reportOutage() {
        outageTimer = nil
        guard let current = outage, !isStopped else { return }
        let diagnosis: QuorumOutage.Diagnosis =
            clusterIDMismatch.map { (cause: $0, remedies: Remedy.forClusterIDMismatch) }
            ?? current.versionDiagnosis ?? missingLogDiagnosis
            ?? current.diagnosis(
                voters: raft.voters.voters.map(\.key.id), own: raft.configuration.id)
        node.log.warn(
            "quorumUnavailable",
            [
                "duration": loop.now - current.since, "cause": diagnosis.cause,
                "remedy": diagnosis.remedies.text,
            ])
        // A broker's readiness depends on its lease instead. A voter still knows the last leader during an outage.
        node.health.isQuorumUnavailable = !node.configuration.isBroker
        outage?.isReported = true
        outage?.responding = []
        outage?.outdatedController = nil
        scheduleOutageReport(after: QuorumOutage.reportInterval)
    }
}

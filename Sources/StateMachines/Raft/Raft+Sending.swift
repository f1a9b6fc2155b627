import Model

/// Outbound requests. After every event, the current role sends the requests that are due to peers that are ready.
extension Raft {
    mutating func sendDueRequests(now: Instant, _ effects: inout [Effect]) {
        switch role {
        case .unattached: discoverLeader(now: now, &effects)
        case .prospective, .candidate: sendVoteRequests(now: now, &effects)
        case .leader: sendBeginQuorumEpochRequests(now: now, &effects)
        case .resigned: sendEndQuorumEpochRequests(now: now, &effects)
        case .follower(let state):
            guard !state.isAppending, state.download?.isComplete != true else { return }
            let peer = Peer.replica(state.leader)
            if peerRequests.isReady(peer, now: now) {
                if sendVoterRequest(to: state, now: now, &effects) { return }
                sendFetch(to: state, now: now, &effects)
            } else if peerRequests.isBackingOff(peer, now: now) || state.fetchDeadline <= now {
                discoverLeader(now: now, &effects)
            }
        }
    }

    mutating func send(
        _ request: Request, to peer: Peer, at address: QuorumAddress, now: Instant,
        _ effects: inout [Effect]
    ) {
        let timeout = timeout(of: request)
        let id = peerRequests.requestSent(request, to: peer, now: now, timeout: timeout)
        effects.append(.send(id, to: peer, at: address, request))
    }

    /// Returns the request timeout. A Fetch on a dead connection must time out before the leader's check-quorum timer
    /// expires. Otherwise a follower that is reachable again would send nothing until the leader resigns.
    func timeout(of request: Request) -> Duration {
        switch request {
        case .fetch, .fetchSnapshot, .updateVoter:
            min(
                configuration.requestTimeout,
                max(configuration.fetchTimeout, configuration.fetchMaxWait * 2)) + timeoutExtension
        case .vote, .beginEpoch, .endEpoch, .addVoter, .removeVoter, .features:
            requestTimeout
        }
    }

    mutating func send(
        _ request: Request, toVoter voter: VoterSet.Voter, now: Instant,
        _ effects: inout [Effect]
    ) {
        let peer = Peer.replica(voter.key.id)
        guard peerRequests.isReady(peer, now: now) else { return }
        guard
            let address = VoterSet.address(
                in: voter.endpoints, listeners: configuration.listeners)
        else { return }
        send(request, to: peer, at: address, now: now, &effects)
    }

    /// Whether this replica may send a Fetch. The fetch offset acknowledges all records below it as durable, so a
    /// controller, which counts or may later count towards a commit, must fsync first.
    private var mayFetch: Bool { log.isDurable || !configuration.isController }

    private mutating func sendFetch(
        to follower: Follower, now: Instant, _ effects: inout [Effect]
    ) {
        let peer = Peer.replica(follower.leader)
        if let download = follower.download {
            let fetch = Request.FetchSnapshotRequest(
                term: term, replica: key, id: download.id, position: download.position,
                maxBytes: configuration.fetchBytesMax)
            send(.fetchSnapshot(fetch), to: peer, at: follower.address, now: now, &effects)
            return
        }
        guard mayFetch else { return }
        let wait = follower.suspectsLeaderFailure ? Duration.zero : configuration.fetchMaxWait
        send(.fetch(fetch(maxWait: wait)), to: peer, at: follower.address, now: now, &effects)
    }

    private func fetch(maxWait: Duration) -> Request.FetchRequest {
        Request.FetchRequest(
            term: term, replica: fetchingKey, offset: log.end, lastEpoch: log.lastEpoch,
            highWatermark: highWatermark ?? Offset.none, maxWait: maxWait,
            maxBytes: configuration.fetchBytesMax)
    }

    /// Sends a Fetch to a random voter or bootstrap server to discover the leader. Every Fetch response includes the
    /// current leader as known to the responding node.
    ///
    /// Retries are frequent at first, so that an election is noticed quickly. After a fetch timeout, the backoff grows
    /// to a sixteenth of the time spent searching, so that a quorum without a leader is not flooded with requests.
    private mutating func discoverLeader(now: Instant, _ effects: inout [Effect]) {
        guard discoveryNotBefore <= now, mayFetch, !isShuttingDown else { return }
        var choices: [(peer: Peer, address: QuorumAddress)] = []
        for (index, address) in configuration.bootstrapServers.enumerated() {
            choices.append((.bootstrap(index), address))
        }
        for voter in otherVoters where voter.key.id != leader {
            guard
                let address = VoterSet.address(
                    in: voter.endpoints, listeners: configuration.listeners)
            else { continue }
            choices.append((.replica(voter.key.id), address))
        }
        choices.removeAll { !peerRequests.isReady($0.peer, now: now) }
        guard !choices.isEmpty else { return }
        let since = discoverySince ?? now
        discoverySince = since
        var delay = configuration.retryBackoff
        if now - since > configuration.fetchTimeout {
            delay = min(
                max(delay, (now - since) / 16), delay * PeerRequestManager.backoffMultiplierMax)
        }
        discoveryNotBefore = now + delay
        let choice = choices[random.nextInt(choices.count)]
        send(
            .fetch(fetch(maxWait: .zero)), to: choice.peer, at: choice.address, now: now,
            &effects)
    }
}

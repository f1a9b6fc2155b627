package import Bytes
internal import Configuration
internal import Model
internal import Ports
package import Raft
internal import ServerCore
internal import Telemetry
internal import Wire
internal import WireMessages

extension RaftDriver {
    // MARK: Outbound requests

    func send(
        _ id: Raft.RequestID, _ peer: Raft.Peer, _ address: QuorumAddress, _ request: Raft.Request
    ) {
        let destination = Destination(peer: peer, connection: connection(to: peer, at: address))
        let cluster = node.clusterID
        switch request {
        case .vote(let vote):
            send(
                VoteRequest(vote, clusterID: cluster), QuorumProtocol.voteVersions, id, destination
            ) {
                $0.quorumResponse
            }
        case .beginEpoch(let begin):
            send(
                BeginQuorumEpochRequest(begin, clusterID: cluster), QuorumProtocol.beginVersions,
                id,
                destination
            ) { $0.quorumResponse }
        case .endEpoch(let end):
            send(
                EndQuorumEpochRequest(end, clusterID: cluster), QuorumProtocol.endVersions, id,
                destination
            ) { $0.quorumResponse }
        case .fetch(var fetch):
            fetch.logOrigin = committedLogOrigin()
            send(
                FetchRequest(fetch, clusterID: cluster), QuorumProtocol.fetchVersions, id,
                destination
            ) {
                $0.quorumResponse
            }
        case .fetchSnapshot(let fetch):
            send(
                FetchSnapshotRequest(fetch, clusterID: cluster),
                QuorumProtocol.fetchSnapshotVersions,
                id, destination
            ) { $0.quorumResponse }
        case .addVoter(let add):
            send(
                AddRaftVoterRequest(add, clusterID: cluster), QuorumProtocol.addVoterVersions, id,
                destination
            ) { $0.quorumResponse }
        case .removeVoter(let remove):
            send(
                RemoveRaftVoterRequest(remove, clusterID: cluster),
                QuorumProtocol.removeVoterVersions, id, destination
            ) { $0.quorumResponse }
        case .updateVoter(let update):
            send(
                UpdateRaftVoterRequest(update, clusterID: cluster),
                QuorumProtocol.updateVoterVersions, id, destination
            ) { $0.quorumResponse }
        case .features:
            send(
                PeerAPIVersions.apiVersionsRequest, QuorumProtocol.featuresVersions, id, destination
            ) { $0.quorumResponse }
        }
    }

    /// A node of the quorum and the connection to it.
    private struct Destination {
        let peer: Raft.Peer
        let connection: PeerConnection
    }

    private func send<Request: RequestMessage>(
        _ request: Request, _ versions: ClosedRange<Int16>, _ id: Raft.RequestID,
        _ destination: Destination,
        _ translate: @escaping (Request.Response) -> Raft.Response?
    ) {
        // The Raft state machine has its own request timeouts. This longer one only cleans up the connection.
        let timeout = max(raft.configuration.requestTimeout * 2, PeerConnection.transferTimeout)
        destination.connection.send(request, versions: versions, timeout: timeout) {
            [weak self] result in
            guard let self else { return }
            if case .success = result, case .replica(let id) = destination.peer {
                self.leaderContact.recordResponse(from: id)
            }
            guard case .success(let wireResponse) = result, let response = translate(wireResponse)
            else {
                if case .failure(.wrongPeer(.cluster)) = result {
                    self.trackClusterID(of: destination, .inconsistentClusterId)
                } else if case .failure(.unsupportedVersion) = result {
                    let connection = destination.connection
                    self.outage?.outdatedController = "\(connection.host):\(connection.port)"
                }
                self.handle { raft, now, effects in raft.requestFailed(id, now: now, &effects) }
                return
            }
            self.trackClusterID(of: destination, response.error)
            self.stopIfLogOriginRejected(response, by: destination.connection)
            self.trackResponse(response, from: destination.peer)
            self.handle { raft, now, effects in
                raft.responseReceived(response, to: id, now: now, &effects)
            }
        }
    }

    /// Tracks peers with a different cluster ID and logs each once. Nodes formatted with different IDs never form a
    /// quorum, and no other message explains why.
    private func trackClusterID(of destination: Destination, _ error: ErrorCode) {
        guard error == .inconsistentClusterId else {
            if !clusterIDMismatches.isEmpty { clusterIDMismatches[destination.peer] = nil }
            return
        }
        let address = "\(destination.connection.host):\(destination.connection.port)"
        let cause =
            "\(address) belongs to a different cluster. This node's cluster ID is \(node.clusterID). "
            + "Format all nodes of a cluster with the same --cluster-id"
        guard clusterIDMismatches.updateValue(cause, forKey: destination.peer) == nil else {
            return
        }
        node.log.error("clusterIDMismatch", ["cause": cause])
    }

    /// A description of a cluster ID mismatch with a peer, or nil if there is none.
    package var clusterIDMismatch: String? {
        clusterIDMismatches.keys.min().flatMap { clusterIDMismatches[$0] }
    }

    private func connection(to peer: Raft.Peer, at address: QuorumAddress) -> PeerConnection {
        if let known = peers[peer] {
            if known.host == address.host, known.port == address.port { return known }
            known.disconnected = nil
            known.close()
        }
        var security = node.controllerSecurity
        if case .replica(let id) = peer { security = security.withExpectedNodeID(id) }
        let newConnection = PeerConnection(
            host: address.host, port: address.port,
            clientID: "raft-client-\(node.configuration.nodeID.rawValue)", loop: loop,
            transport: node.world.transport, security: security)
        newConnection.traffic = metrics.traffic
        newConnection.disconnected = { [weak self] reason in
            // A broken connection suggests that the peer is down, unless this node closed it.
            guard reason != .closedLocally, let self else { return }
            if case .replica(let id) = peer {
                self.leaderContact.connectionBroke(to: id, reason, at: self.loop.now)
            }
            self.handle { raft, now, effects in
                raft.connectionLost(to: peer, now: now, &effects)
            }
        }
        peers[peer] = newConnection
        return newConnection
    }

    // MARK: Inbound requests

    /// Passes another node's request to the Raft state machine. `respond` is called once with the response and, for
    /// Fetch and FetchSnapshot, the record or snapshot bytes.
    package func received(
        _ request: Raft.Request, clusterID: String?,
        respond: @escaping (Raft.Response, SharedBytes) -> Void
    ) {
        guard !isOverloaded, !isStopped else {
            respond(Self.unavailableResponse(of: request), .empty)
            return
        }
        if clusterID == node.clusterID, let rejection = logOriginRejection(of: request) {
            respond(rejection, .empty)
            return
        }
        if clusterID == node.clusterID { trackWipedVoters(in: request) }
        let token = makeToken()
        replies[token] = respond
        let wallTime = loop.wallTime
        handle { raft, now, effects in
            raft.requestReceived(
                request, token: token, clusterID: clusterID, now: now, wallTime: wallTime,
                &effects)
        }
    }

    func reply(_ token: Raft.RequestToken, _ response: Raft.Response, _ bytes: SharedBytes) {
        guard let respond = replies.removeValue(forKey: token) else {
            preconditionFailure("Raft must respond to each request exactly once")
        }
        respond(response, bytes)
    }

    /// Returns a BROKER_NOT_AVAILABLE response, which makes the peer back off and retry.
    static func unavailableResponse(of request: Raft.Request) -> Raft.Response {
        let error = ErrorCode.brokerNotAvailable
        let knownLeader = Raft.Response.KnownLeader(term: .zero, leader: nil)
        return switch request {
        case .vote: .vote(.init(error: error, knownLeader: knownLeader))
        case .beginEpoch: .beginEpoch(.init(error: error, knownLeader: knownLeader))
        case .endEpoch: .endEpoch(.init(error: error, knownLeader: knownLeader))
        case .fetch: .fetch(.init(error: error, knownLeader: knownLeader))
        case .fetchSnapshot(let fetch):
            .fetchSnapshot(.init(error: error, knownLeader: knownLeader, id: fetch.id))
        case .addVoter, .removeVoter, .updateVoter:
            .change(.init(error: error, knownLeader: knownLeader))
        case .features: .features(.init(error: error, kraftVersions: nil, supportsVoteAPI: false))
        }
    }
}

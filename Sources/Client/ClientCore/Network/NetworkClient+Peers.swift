internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension NetworkClient {
    /// Adds the connection state for a new peer.
    mutating func add(_ nodeConnection: NodeConnection) {
        indexByPeer[nodeConnection.peer] = connections.count
        connections.append(nodeConnection)
    }

    /// Updates the connections from the node list in the metadata. A bootstrap connection whose address matches a node
    /// is reused as that node's connection.
    mutating func update(nodes: [(id: BrokerID, address: ServerAddress)], now: Instant) {
        for node in nodes {
            if let index = indexByPeer[.node(node.id)] {
                connections[index].isRemovedFromMetadata = false
                guard connections[index].address != node.address else { continue }
                discardConnection(index, because: "the node moved to \(node.address)", now: now)
                connections[index].address = node.address
                connections[index].state = .idle(notBefore: now)
            } else if let index = reusableBootstrapConnection(node.address, as: node.id) {
                indexByPeer[connections[index].peer] = nil
                let replacement = NodeConnection(
                    peer: connections[index].peer, address: node.address)
                connections[index].peer = .node(node.id)
                indexByPeer[.node(node.id)] = index
                add(replacement)
            } else {
                add(NodeConnection(peer: .node(node.id), address: node.address))
            }
        }
        let known = Set(nodes.map(\.id))
        for index in connections.indices {
            guard case .node(let id) = connections[index].peer, !known.contains(id) else {
                continue
            }
            connections[index].isRemovedFromMetadata = true
        }
    }

    /// Sets the group coordinator's address. Closes the existing coordinator connection unless `isSame` is true and the
    /// address is unchanged.
    mutating func setCoordinator(_ address: ServerAddress, isSame: Bool, now: Instant) {
        guard let index = indexByPeer[.coordinator] else {
            return add(NodeConnection(peer: .coordinator, address: address))
        }
        if isSame, connections[index].address == address { return }
        discardConnection(index, because: "the coordinator is now at \(address)", now: now)
        connections[index].address = address
        connections[index].state = .idle(notBefore: now)
        connections[index].failures = 0
        connections[index].lastFailure = nil
    }

    /// Closes the connection to the coordinator. The next request opens a new one.
    mutating func reconnectToCoordinator(now: Instant) {
        guard let index = indexByPeer[.coordinator] else { return }
        setCoordinator(connections[index].address, isSame: false, now: now)
    }

    /// True if the coordinator connection has failed since the coordinator was set or the connection was last ready.
    var hasLostCoordinator: Bool {
        indexByPeer[.coordinator].map { connections[$0].failures > 0 } ?? false
    }

    /// Returns an error message if the connection to `peer` reached the wrong node or cluster, and nil otherwise.
    func mismatch(of versions: NodeVersions, with peer: Peer) -> String? {
        if case .bootstrap = peer { return nil }
        return versions.identity?.mismatch(nodeID: nodeID(of: peer), clusterID: clusterID)
            .map { "\($0). Check DNS and advertised.listeners" }
    }

    /// Returns the IDs that the server at the address of `peer` must have, or nil unless both are known (KIP-1242).
    func expectedIdentity(of peer: Peer) -> (clusterID: String, nodeID: BrokerID)? {
        guard let clusterID, let nodeID = nodeID(of: peer), nodeID.rawValue >= 0 else { return nil }
        return (clusterID, nodeID)
    }

    private func nodeID(of peer: Peer) -> BrokerID? {
        switch peer {
        case .bootstrap: nil
        case .node(let id): id
        case .coordinator: coordinatorID
        }
    }

    private func reusableBootstrapConnection(_ address: ServerAddress, as id: BrokerID) -> Int? {
        connections.firstIndex { nodeConnection in
            guard case .bootstrap = nodeConnection.peer else { return false }
            return nodeConnection.isReady && nodeConnection.address == address
                && mismatch(of: nodeConnection.versions, with: .node(id)) == nil
        }
    }

    /// Disconnects from and forgets all nodes, so that the next request goes to the bootstrap servers (KIP-1102).
    mutating func rebootstrap(now: Instant) {
        for index in connections.indices {
            guard case .node = connections[index].peer else { continue }
            disconnect(index, because: "the server returned REBOOTSTRAP_REQUIRED", now: now)
            connections[index].isRemovedFromMetadata = true
        }
    }

    /// Returns a peer's address, for error messages.
    func address(of peer: Peer) -> ServerAddress? {
        indexByPeer[peer].map { connections[$0].address }
    }

    /// Returns the number of queued and in-flight requests to `node`.
    func load(of node: BrokerID) -> Int {
        indexByPeer[.node(node)].map { connections[$0].load } ?? 0
    }

    /// Returns the connection to `node` if it is ready and not throttled.
    func readyConnection(of node: BrokerID) -> ConnectionID? {
        guard let index = indexByPeer[.node(node)], connections[index].isReady else { return nil }
        return connections[index].throttledUntil == nil ? connections[index].connection : nil
    }

    /// Applies the throttle time that a broker returned because the client exceeded its quota (KIP-219). The client
    /// sends nothing to the broker during that time. It also extends the deadlines of in-flight requests, because the
    /// broker does not read them until the throttle time ends.
    mutating func throttle(_ node: BrokerID, for milliseconds: Int32, now: Instant) {
        guard milliseconds > 0, let index = indexByPeer[.node(node)] else { return }
        let until = now + .milliseconds(Int64(milliseconds))
        let before = max(connections[index].throttledUntil ?? now, now)
        guard until > before else { return }
        connections[index].throttledUntil = until
        for request in connections[index].inFlight.indices {
            connections[index].inFlight[request].deadline =
                connections[index].inFlight[request].deadline + (until - before)
        }
    }

    /// Returns the API versions that `node` supports, or nil if its connection is not ready.
    func versions(of node: BrokerID) -> NodeVersions? {
        guard let index = indexByPeer[.node(node)], connections[index].isReady else { return nil }
        return connections[index].versions
    }

    /// True if all servers accept connections but send no response.
    var isUnresponsive: Bool { connections.allSatisfy(\.isUnresponsive) }

    /// Returns true if the client has closed its last connection to `node` because a request timed out, and has not
    /// connected again.
    func hasTimedOut(_ node: BrokerID) -> Bool {
        indexByPeer[.node(node)].map { connections[$0].isUnresponsive } ?? false
    }

    /// The reason for a recent connection failure, from the first peer that has one, or nil if no peer has.
    var lastFailure: String? { connections.lazy.compactMap(\.lastFailure).first }

    /// Chooses a peer for a request that any server can handle, like `leastLoadedNode` in Kafka's Java client. The
    /// order of preference is the least loaded ready peer, a connecting peer, an idle peer past its backoff, and a slow
    /// peer. Returns nil if no peer is available. Bootstrap servers are candidates only while no node is known or every
    /// known node has failed.
    mutating func leastLoadedPeer(now: Instant) -> Peer? { selectNode(of: candidates, now: now) }

    /// Like `leastLoadedPeer(now:)`, but chooses the peer at `avoidedServer` only if no other peer is available.
    mutating func leastLoadedPeer(now: Instant, besides avoidedServer: ServerAddress?) -> Peer? {
        let all = candidates
        guard let avoidedServer else { return selectNode(of: all, now: now) }
        return selectNode(of: all.filter { connections[$0].address != avoidedServer }, now: now)
            ?? selectNode(of: all, now: now)
    }

    private mutating func selectNode(of candidates: [Int], now: Instant) -> Peer? {
        let slowResponseThreshold = configuration.slowResponseThreshold
        let ready = candidates.filter { connections[$0].isReady }
        let responsive = ready.filter {
            !connections[$0].isSlow(now: now, slowResponseThreshold: slowResponseThreshold)
        }
        if let least = responsive.min(by: { connections[$0].load < connections[$1].load }) {
            return connections[least].peer
        }
        let connecting = candidates.first { index in
            connections[index].connection != nil && !connections[index].isReady
                && !connections[index].isSlow(
                    now: now, slowResponseThreshold: slowResponseThreshold)
        }
        if let connecting { return connections[connecting].peer }
        let startable = candidates.filter { index in
            guard case .idle(let notBefore) = connections[index].state else { return false }
            return now >= notBefore
        }
        if let fewest = startable.map({ connections[$0].failures }).min() {
            let leastFailed = startable.filter { connections[$0].failures == fewest }
            return connections[leastFailed[random.nextInt(leastFailed.count)]].peer
        }
        return ready.first { connections[$0].throttledUntil == nil }.map { connections[$0].peer }
    }

    private var candidates: [Int] {
        let nodes = connections.indices.filter { index in
            guard case .node = connections[index].peer else { return false }
            return !connections[index].isRemovedFromMetadata
        }
        guard nodes.allSatisfy({ connections[$0].failures > 0 }) else { return nodes }
        let bootstrap = connections.indices.filter { index in
            guard case .bootstrap = connections[index].peer else { return false }
            return true
        }
        return nodes + bootstrap
    }

    /// The earliest time at which the reconnect backoff of a peer ends, so that `leastLoadedPeer` may find a peer
    /// again. Nodes that were removed from the metadata are excluded, because their backoffs ended long ago and would
    /// always be the earliest.
    var nextAttempt: Instant {
        candidates.reduce(.distantFuture) { next, index in
            guard case .idle(let notBefore) = connections[index].state else { return next }
            return min(next, notBefore)
        }
    }
}

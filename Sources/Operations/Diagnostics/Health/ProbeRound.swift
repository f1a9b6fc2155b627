internal import ClientRuntime
internal import Health
internal import Model
internal import WireMessages

/// The responses of one round of a `ClusterProbe`, and their interpretation. This type performs no I/O.
package struct ProbeRound: Sendable {
    package struct Failure: Hashable, Sendable {
        let address: ServerAddress
        let error: ClientError
    }

    /// The maximum number of brokers that one probe round connects to.
    static let brokersMax = 64
    /// An unreachable broker counts as running if it fetched the metadata log at least this long after connections to
    /// it began to fail. This margin covers the transit time of the DescribeQuorum response.
    static let livenessMargin = Duration.milliseconds(500)

    /// True if the servers are controllers (`--bootstrap-controller`).
    let isControllers: Bool
    /// True if the round waits for a response or a failure from every server that is not a fenced broker.
    var awaitsAllServers = false
    /// The servers that were contacted, bootstrap servers first.
    var addresses: [ServerAddress] = []
    /// The DescribeCluster result of each server.
    var clusters: [ServerAddress: Result<ClusterDescription, ClientError>] = [:]
    /// The DescribeQuorum result of each server that described its cluster.
    var quorums: [ServerAddress: Result<QuorumDescription, ClientError>] = [:]

    /// The servers that responded and that have the same cluster ID as the first server that responded.
    var responsive: [(address: ServerAddress, cluster: ClusterDescription)] {
        var found: [(address: ServerAddress, cluster: ClusterDescription)] = []
        for address in addresses {
            guard case .success(let cluster)? = clusters[address] else { continue }
            guard cluster.clusterID == found.first?.cluster.clusterID ?? cluster.clusterID else {
                continue
            }
            found.append((address, cluster))
        }
        return found
    }

    /// One entry for each server that responded to DescribeCluster, even if the server is in another cluster.
    private var views: [ServerResponses] {
        addresses.compactMap { address in
            guard case .success(let cluster)? = clusters[address] else { return nil }
            var view = ServerResponses(address: address, cluster: cluster)
            if case .success(let quorum)? = quorums[address] { view.quorum = quorum }
            return view
        }
    }

    var failures: [Failure] {
        addresses.compactMap { address in
            guard case .failure(let error)? = clusters[address] else { return nil }
            return Failure(address: address, error: error)
        }
    }

    /// The server that is expected to have the most recent metadata. The first choice is the quorum leader if it is
    /// also a broker, and the second choice is a server that can reach the quorum. The third choice is a broker whose
    /// metadata is not stale, and the last choice is any other server.
    var source: (address: ServerAddress, cluster: ClusterDescription)? {
        let all = responsive
        let connected = all.filter { quorumLeader(through: $0.address) != nil }
        let onLeader = connected.first { server in
            let leader = quorumLeader(through: server.address)
            return server.cluster.nodes.contains { $0.id == leader && $0.address == server.address }
        }
        let current = all.first { $0.cluster.healthReport?.isMetadataStale == false }
        return onLeader ?? connected.first ?? current ?? all.first
    }

    /// The advertised addresses of the brokers that should be serving clients.
    var requiredAddresses: [ServerAddress] {
        (source?.cluster.nodes ?? []).filter { !$0.isFenced }.prefix(Self.brokersMax).map(\.address)
    }

    /// True if the requests that are still in flight cannot change the result of the probe round. For example, the
    /// round does not wait for a hung bootstrap server that is already fenced.
    var isComplete: Bool {
        guard let source else { return false }
        if isControllers, quorumLeader(through: source.address) != nil { return true }
        let fenced = source.cluster.nodes.filter(\.isFenced).map(\.address)
        let others = awaitsAllServers ? addresses.filter { !fenced.contains($0) } : []
        return (requiredAddresses + others).allSatisfy { clusters[$0] != nil }
            && responsive.allSatisfy { quorums[$0.address] != nil }
    }

    /// True if a request to an unfenced broker failed, if DescribeQuorum timed out, or if a server found no active
    /// controller.
    var hasFailures: Bool {
        let requiredAddresses = requiredAddresses
        return failures.contains { requiredAddresses.contains($0.address) }
            || quorums.contains { $1.error?.isTimeout == true || serverFoundNoController($0) }
    }

    /// Builds a cluster snapshot from the probe's responses. Returns nil if no server responded.
    ///
    /// - Parameter failingFor: how long each address has been failing without interruption.
    func snapshot(failingFor: [ServerAddress: Duration], now: Timestamp) -> ClusterSnapshot? {
        guard let source else { return nil }
        var snapshot = ClusterSnapshot(cluster: source.cluster, now: now)
        snapshot.quorum = quorumResult(of: source)
        (snapshot.source, snapshot.views) = (source.address, views)
        for node in snapshot.unfencedBrokers {
            let reachability = reachability(
                of: node, failingFor: failingFor[node.address] ?? .zero, snapshot)
            snapshot.reachability[node.id] = reachability
        }
        if !isControllers, quorumLeader(through: source.address) != nil, !snapshot.isQuorumLost {
            snapshot.isolatedBrokers = source.cluster.nodes.filter {
                serverFoundNoController($0.address)
            }
            .map(\.id)
        }
        return snapshot
    }

    /// Returns the DescribeQuorum result to report, which is normally the result from the server `source`.
    ///
    /// A standby controller rejects DescribeQuorum even if the quorum is healthy, so its error is not useful. This
    /// method replaces that error with a timeout error if both of these conditions hold:
    ///
    /// - The standby reports that the cluster has an active controller.
    /// - A request to one of the servers has timed out.
    private func quorumResult(of source: (address: ServerAddress, cluster: ClusterDescription))
        -> Result<QuorumDescription, ClientError>
    {
        let result = quorums[source.address] ?? .failure(.closed)
        guard isControllers, result.error != nil, source.cluster.controllerID != .none else {
            return result
        }
        let errors = addresses.compactMap { clusters[$0]?.error ?? quorums[$0]?.error }
        return errors.first(where: \.isTimeout).map { .failure($0) } ?? result
    }

    private func quorumLeader(through address: ServerAddress) -> BrokerID? {
        guard case .success(let quorum)? = quorums[address] else { return nil }
        return quorum.leaderID
    }

    private func serverFoundNoController(_ address: ServerAddress) -> Bool {
        guard let error = quorums[address]?.error else { return false }
        return clusters[address]?.value?.lacksController(quorumError: error) == true
    }

    private func reachability(
        of node: NodeDescription, failingFor: Duration, _ snapshot: ClusterSnapshot
    ) -> Reachability {
        switch clusters[node.address] {
        case nil, .failure(.authenticationFailed)?, .failure(.unsupportedVersion)?:
            return .notProbed
        case .success(let cluster)?:
            return cluster.clusterID == snapshot.cluster.clusterID
                ? .reachable : .otherCluster(cluster.clusterID)
        case .failure(let error)?:
            if error.isTimeout { return .unresponsive(reason: error.probeReason) }
            return appearsToBeRunning(node, failingFor: failingFor, snapshot)
                ? .advertisedAddressUnreachable(reason: error.probeReason)
                : .down(reason: error.probeReason)
        }
    }

    /// Returns true if an unreachable broker appears to be running. The result distinguishes a wrong advertised address
    /// from a dead broker, although both cause the same connection error.
    private func appearsToBeRunning(
        _ node: NodeDescription, failingFor: Duration, _ snapshot: ClusterSnapshot
    ) -> Bool {
        if case .success(let quorum) = snapshot.quorum,
            let age = quorum.healthData.timeSinceFetch(ofNode: node.id)
        {
            return age <= QuorumHealthData.fetchTimeout && age + Self.livenessMargin < failingFor
        }
        // If a bootstrap server responds but no advertised address does, the advertised addresses must be wrong.
        let responding = responsive.map(\.address)
        return !snapshot.isQuorumLost && !requiredAddresses.contains(where: responding.contains)
    }
}

internal import Health
internal import Model
internal import SimulatedIO

extension SimulatedCluster {
    /// Returns the health data that `martlet status` would collect, or nil if no broker would respond to that command.
    ///
    /// The result combines the health data from which each node computes its own metrics. This method reads that data
    /// directly instead of through the network, so a call does not change the simulation's trace.
    func observeHealth() -> ClusterHealthData? {
        var views: [BrokerID: ClusterHealthData] = [:]
        for node in nodes where !node.isPaused {
            views[node.id] = node.observeHealth()
        }
        let responding = nodes.filter { $0.role.isBroker && $0.isServing && views[$0.id] != nil }
        let leaders = nodes.compactMap { views[$0.id] }.filter { $0.quorum.described != nil }
        let leader = leaders.max {
            $0.quorum.described?.epoch ?? .zero < $1.quorum.described?.epoch ?? .zero
        }
        guard let first = responding.first, var observed = leader ?? views[first.id] else {
            return nil
        }
        (observed.observingNode, observed.now, observed.nodes) = (nil, time.wallTime, [:])
        if leader == nil { observed.quorum = .noLeader }
        for (index, broker) in observed.brokers.enumerated() {
            guard responding.contains(where: { $0.id == broker.id }), let own = views[broker.id]
            else {
                let isPaused = nodes.contains { $0.id == broker.id && $0.isRunning && $0.isPaused }
                observed.brokers[index].reachability =
                    isPaused ? .unresponsive(reason: "paused") : .down(reason: "not listening")
                continue
            }
            observed.brokers[index].reachability = .reachable
            observed.brokers[index].problem = own.broker(broker.id)?.problem
            observed.brokers[index].isIsolated =
                !observed.quorum.isLost
                && (own.quorum.isLost || own.broker(broker.id)?.isIsolated == true)
            observed.nodes[broker.id] = own.nodes[broker.id]
        }
        for id in observed.dedicatedControllers { observed.nodes[id] = views[id]?.nodes[id] }
        return observed
    }
}

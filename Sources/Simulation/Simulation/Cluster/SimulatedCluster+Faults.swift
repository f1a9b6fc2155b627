internal import InvariantChecking
internal import Model
internal import SimulatedIO
internal import Wire

/// Node-level fault injection and recovery, other than killing and pausing.
extension SimulatedCluster {
    /// Partitions `node` from all other nodes in both directions. Clients can still reach it.
    func isolate(_ node: SimulatedNode) {
        for other in nodes where other !== node {
            cut(from: node, to: other)
            cut(from: other, to: node)
        }
    }

    /// Drops the packets from `source` to the broker port of `target`. Heartbeats and the connections that `target`
    /// opens are unaffected.
    public func cutBrokerPort(of target: SimulatedNode, from source: SimulatedNode) {
        network.cut(from: source.host, to: target.host, port: NodeLayout.brokerPort)
    }

    /// Delays the node's metadata Fetch responses. The controller's responses to other requests are not delayed.
    func delayMetadata(to node: SimulatedNode, by length: Duration) {
        guard let controller else { return }
        network.delayAll(
            from: controller.host, to: node.host, port: NodeLayout.controllerPort,
            respondingTo: .fetch, by: length)
    }

    /// Heals all links, and starts or resumes every node.
    func healAllFaults() {
        heal()
        for node in nodes {
            if !node.isRunning { node.start() }
            if node.isPaused { node.resume() }
        }
    }
}

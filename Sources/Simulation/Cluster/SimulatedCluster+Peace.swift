internal import Model
internal import Wire

/// What runs do to whole nodes, beside killing and pausing them.
extension SimulatedCluster {
    /// The other nodes hear nothing of it, nor it of them; clients reach it as before.
    func isolate(_ node: SimulatedNode) {
        for other in nodes where other !== node {
            cut(from: node, to: other)
            cut(from: other, to: node)
        }
    }

    /// The metadata comes late to a node, and the controller's answers to what it asks do not.
    func delayNews(to node: SimulatedNode, by length: Duration) {
        guard let controller else { return }
        network.delayAll(
            from: controller.host, to: node.host, port: SimulatedNode.controllerPort,
            answering: .fetch, by: length)
    }

    /// All links are whole, and all nodes run.
    func makePeace() {
        heal()
        for node in nodes {
            if !node.isRunning { node.start() }
            if node.isPaused { node.resume() }
        }
    }
}

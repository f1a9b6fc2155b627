internal import Configuration
internal import KRaftServer
internal import Model
internal import Ports
internal import Raft
internal import ServerCore

extension ControlPlane {
    /// Stops a combined broker and controller node from taking part in the quorum, because another running process has
    /// the same node ID (docs/design/replication.md). Two processes that act as the same voter would break Raft's
    /// majorities.
    ///
    /// The node's broker keeps trying to register, so that the active controller keeps reporting the duplicate ID. But
    /// the node no longer learns from Raft which voter is the active controller, so the broker tries the voters in
    /// turn.
    ///
    /// - Parameter hasReachedController: If false, the broker switches to the next voter.
    func isolateDuplicateController(hasReachedController: Bool) {
        guard controller != nil else { return }
        snapshots.stop()
        quorum.driver.post { $0.stop() }
        let voters = quorum.raft.log.voters.voters
        let ids = voters.voters.map(\.key.id)
        guard !hasReachedController, !ids.isEmpty else { return }
        let listeners = node.configuration.controllerListenerNames
        lifecycle?.post { lifecycle in
            let current = ids.firstIndex { $0 == lifecycle.controllerID } ?? -1
            let next = ids[(current + 1) % ids.count]
            let endpoint = voters.address(of: next, listeners: listeners).map {
                Endpoint(listener: listeners.first ?? "", host: $0.host, port: $0.port)
            }
            lifecycle.controllerChanged(to: next, endpoint)
        }
    }
}

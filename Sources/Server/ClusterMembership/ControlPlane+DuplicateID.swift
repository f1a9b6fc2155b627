internal import Configuration
internal import KRaftServer
internal import Model
internal import Ports
internal import Raft
internal import ServerCore

extension ControlPlane {
    /// Stops Raft on this combined broker and controller node, because another running process has the same node ID
    /// (docs/design/replication.md). If two processes acted as the same voter, Raft's majority decisions would be
    /// unsafe.
    ///
    /// The broker keeps trying to register, so that the active controller keeps reporting the duplicate ID. Without
    /// Raft, the broker cannot look up the active controller, so it tries each voter in turn.
    ///
    /// - Parameter hasReachedController: True if the latest registration attempt reached the active controller. If
    ///   false, the next attempt goes to the next voter.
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

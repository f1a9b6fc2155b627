internal import Raft
private import Synchronization

/// A thread-safe copy of the Raft state. The quorum loop updates the copy after each Raft event, and the other event
/// loops read the copy.
final class SharedQuorumStatus: Sendable {
    private let stateMachine: Mutex<Raft>
    private let isOutageLasting = Atomic(false)

    init(_ raft: Raft) { stateMachine = Mutex(raft) }

    /// A copy of the Raft state machine.
    var raft: Raft {
        get { stateMachine.withLock { $0 } }
        set { stateMachine.withLock { $0 = newValue } }
    }

    /// True if this node has been without a quorum leader for at least `QuorumOutage.reportDelay`.
    var hasLastingOutage: Bool {
        get { isOutageLasting.load(ordering: .relaxed) }
        set { isOutageLasting.store(newValue, ordering: .relaxed) }
    }
}

internal import Raft
private import Synchronization

/// A copy of the Raft state that other event loops can read. The quorum loop updates the copy after each event.
/// Thread-safe.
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

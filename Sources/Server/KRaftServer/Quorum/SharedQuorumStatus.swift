internal import Raft
private import Synchronization

/// The quorum loop's state as other loops see it. The quorum loop replaces the state after each event. Thread-safe.
final class SharedQuorumStatus: Sendable {
    private let stateMachine: Mutex<Raft>
    private let isOutageLasting = Atomic(false)

    init(_ raft: Raft) { stateMachine = Mutex(raft) }

    /// A copy of the state machine.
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

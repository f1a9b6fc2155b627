package import Model
internal import Ports
internal import Raft

/// Confirms with a majority of the voters that this node is still the leader, and queues the callers that wait for that
/// confirmation (`Raft.confirmedAt`).
extension RaftDriver {
    /// The maximum number of callers that may wait for the voters to confirm this node's leadership. Further callers
    /// immediately receive false.
    private static let confirmationWaitersMax = 10_000
    /// The age at which the voters' last confirmation of this node's leadership is due for renewal. If
    /// `confirmLeadership` finds an older confirmation, it requests a new confirmation from the voters. The renewal
    /// starts early, while callers can still use the old confirmation, so that they do not have to wait for the voters.
    static let confirmationRenewalAge = Duration.milliseconds(150)

    struct ConfirmationWaiter {
        let term: Term
        let since: Instant
        let completion: (Bool) -> Void
    }

    /// Calls `completion` with true once a majority of the voters has confirmed that this node led `term` at `time` or
    /// later. Calls it with false if the leadership ends first. `time` must not be in the future.
    package func confirmLeadership(
        in term: Term, since time: Instant, _ completion: @escaping (Bool) -> Void
    ) {
        guard !isStopped, confirmationWaiters.count < Self.confirmationWaitersMax else {
            return completion(false)
        }
        confirmationWaiters.append(
            ConfirmationWaiter(term: term, since: time, completion: completion))
        let renewalTime = max(time, loop.now - Self.confirmationRenewalAge)
        if query({ $0.confirmedAt.map { $0 < renewalTime } ?? true }) {
            handle { raft, now, effects in raft.requestConfirmation(now: now, &effects) }
        }
        completeConfirmations()
    }

    func completeConfirmations() {
        guard !confirmationWaiters.isEmpty else { return }
        let (term, confirmedAt) = query { ($0.isLeader ? $0.term : nil, $0.confirmedAt) }
        for waiter in exchange(&confirmationWaiters, with: []) {
            if waiter.term != term {
                waiter.completion(false)
            } else if let confirmedAt, confirmedAt >= waiter.since {
                waiter.completion(true)
            } else {
                confirmationWaiters.append(waiter)
            }
        }
    }
}

package import Model
internal import Ports
internal import Raft

/// Confirms with a majority of the voters that this node is still the leader, and queues the callers that wait for that
/// confirmation (`Raft.confirmedAt`).
extension RaftDriver {
    /// The maximum number of callers that may wait for the voters to confirm this node's leadership. Further callers
    /// immediately receive false.
    private static let confirmationWaitersMax = 10_000
    /// The time after which `confirmLeadership` requests a new confirmation from the voters that this node is still the
    /// leader.
    ///
    /// The time is short, so that the renewal starts while the previous confirmation is still usable. Callers then do
    /// not have to wait for the voters.
    static let confirmationRenewalAge = Duration.milliseconds(150)

    struct ConfirmationWaiter {
        let term: Term
        let since: Instant
        let completion: (Bool) -> Void
    }

    /// Checks that this node is still the leader in `term`. `completion` receives true once a majority of the voters
    /// has confirmed the leadership. It receives false if the node loses the leadership first.
    ///
    /// - Parameter time: Confirmations from before this time do not count. The time must not be in the future.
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

internal import Metadata
internal import Model

/// The handling of brokers that fail at the same time, as in a power loss (docs/design/replication.md).
///
/// Suppose that the controller removed such brokers from an ISR one by one. The last broker would be the only ISR
/// member for a while, so it might have committed records that no other replica has. The partition would have to stay
/// offline until that broker returns.
///
/// To avoid this, the controller normally waits briefly if all members of an ISR have missed their heartbeats. If all
/// their sessions expire, the controller removes all members in one change, which makes every member an eligible leader
/// replica.
extension Controller {
    /// The longest time by which the controller delays fencing a broker, while it waits to learn whether the other
    /// members of the broker's ISRs have failed too.
    static let jointFailureWaitMax = Duration.seconds(2)
    /// While the controller delays the fencing of a broker, it checks at this interval whether the delay can end.
    static let jointFailureCheckInterval = Duration.milliseconds(20)

    /// Returns the brokers that may have failed at the same time as `broker`.
    ///
    /// The method examines each ISR that contains `broker`. If all the other members of that ISR have missed their
    /// heartbeats, the method adds these members to the result.
    func silentPeers(of broker: BrokerID, now: Instant) -> Set<BrokerID> {
        guard image.hasEligibleLeaderReplicas, let liveness = active?.liveness else { return [] }
        // Consider only Martlet brokers. An Apache Kafka broker sends heartbeats less often, so a missing heartbeat
        // after half of the session timeout does not indicate that it has failed.
        let silent = liveness.silentBrokers(at: now).filter {
            $0 != broker && image.broker($0)?.isMartlet == true
        }
        guard !silent.isEmpty else { return [] }
        var peers: Set<BrokerID> = []
        image.forEachPartition { _, _, partition in
            guard partition.isr.contains(broker),
                partition.isr.allSatisfy({ $0 == broker || silent.contains($0) })
            else { return }
            peers.formUnion(partition.isr)
        }
        return peers.subtracting([broker])
    }

    /// Fences a broker whose session has expired. Also fences the brokers that share an ISR with it and seem to have
    /// failed at the same time (`silentPeers`). If one of these other brokers still has a valid session, this method
    /// postpones the fencing for up to `jointFailureWaitMax`.
    mutating func fenceExpiredBroker(_ broker: BrokerID, now: Instant)
        -> ControllerResult<TimerTaskOutcome>
    {
        let peers = silentPeers(of: broker, now: now)
        let expired = peers.filter { active?.liveness.expiry(of: $0, at: now) != nil }
        if expired != peers, let since = active?.liveness.expiry(of: broker, at: now),
            now - since < Self.jointFailureWaitMax
        {
            active?.liveness.postponeFencing(
                of: broker, until: now + Self.jointFailureCheckInterval)
            return ControllerResult([], .nothing)
        }
        let failed = expired.union([broker]).sorted()
        var draft = draft
        if !expired.isEmpty { draft.emptyISRs(within: failed) }
        for id in failed {
            guard let registration = image.broker(id) else {
                preconditionFailure("a broker with heartbeat state must be registered")
            }
            draft.fence(registration)
        }
        return ControllerResult(
            draft.records, expired.isEmpty ? .fenced(broker) : .fencedTogether(failed))
    }

    /// Temporarily rejects the registration of a restarted broker if a whole ISR may have failed together with that
    /// broker, as in a power loss. The sign of such a failure is that all other ISR members have missed their
    /// heartbeats.
    ///
    /// The rejection gives the controller time to remove all members from the ISR in one change, so that every member
    /// becomes an eligible leader replica (ELR). The broker retries until another member has sent a heartbeat, or until
    /// the controller has fenced all members.
    ///
    /// The check applies only if ELR is enabled, the restarted broker is still unfenced, and the other members are
    /// Martlet brokers.
    func checkNoJointFailure(with known: BrokerRegistration, now: Instant) throws(ControllerError) {
        guard !known.isFenced, !silentPeers(of: known.id, now: now).isEmpty else { return }
        throw ControllerError(
            .brokerNotAvailable,
            "The controller is determining which other brokers failed together with broker "
                + "\(known.id.rawValue). Retry the registration.")
    }
}

extension MetadataDraft {
    /// Empties a partition's ISR if all its members are in `failed`. The removed members become eligible leader
    /// replicas (KIP-966). This method skips an ISR that has only one member.
    fileprivate mutating func emptyISRs(within failed: [BrokerID]) {
        let before = image
        before.forEachPartition { topic, key, partition in
            guard partition.isr.count > 1, partition.isr.allSatisfy(failed.contains) else { return }
            var change = change(of: partition, key, in: topic.name)
            change.exclude(failed)
            append(change)
        }
    }
}

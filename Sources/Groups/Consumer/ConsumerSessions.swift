internal import Model

/// The group ID and member ID that identify a member of a consumer, share or streams group.
struct ConsumerMemberKey: Hashable, Sendable {
    let group: Identifier
    let member: Identifier
}

/// The session and rebalance deadlines of members. They are kept in memory only. A rebalance deadline bounds the time
/// that a member has for a required action, such as revoking partitions.
struct ConsumerSessions: Sendable {
    private struct Session {
        var deadline: Instant
        /// The due time of the shard timer that will check this session.
        var queuedAt: Instant

        /// Updates the deadline. Returns false, changing nothing, if the existing timer would fire after it.
        mutating func move(to deadline: Instant) -> Bool {
            guard queuedAt <= deadline else { return false }
            self.deadline = deadline
            return true
        }
    }

    private var sessions: [ConsumerMemberKey: Session] = [:]
    private var tasks: [ConsumerMemberKey: (epoch: Int32, deadline: Instant)] = [:]

    /// Renews a member's session. Returns the due time for a new timer if no existing timer fires early enough.
    mutating func heard(
        _ key: ConsumerMemberKey, at now: Instant, lasting length: Duration
    ) -> Instant? {
        let deadline = now + length
        if let place = sessions.index(forKey: key), sessions.values[place].move(to: deadline) {
            return nil
        }
        sessions[key] = Session(deadline: deadline, queuedAt: deadline)
        return deadline
    }

    enum Verdict: Equatable {
        /// The session expired. It is restarted so that the removal is retried if its write fails.
        case isOver(nextLook: Instant)
        case lookAgain(at: Instant)
        case doesNotCount
    }

    /// Checks a session when its timer fires. `length` is the session timeout.
    mutating func looked(
        at key: ConsumerMemberKey, due: Instant, now: Instant, length: Duration
    ) -> Verdict {
        guard let session = sessions[key], session.queuedAt == due else { return .doesNotCount }
        guard session.deadline > now else {
            let next = now + length
            sessions[key] = Session(deadline: next, queuedAt: next)
            return .isOver(nextLook: next)
        }
        sessions[key]?.queuedAt = session.deadline
        return .lookAgain(at: session.deadline)
    }

    /// Starts a member's rebalance timeout. Returns the timer's due time, or nil if one is running for this epoch.
    mutating func mustAct(
        _ key: ConsumerMemberKey, epoch: Int32, by deadline: Instant
    ) -> Instant? {
        if let known = tasks[key], known.epoch == epoch { return nil }
        tasks[key] = (epoch, deadline)
        return deadline
    }

    mutating func hasActed(_ key: ConsumerMemberKey) { tasks[key] = nil }

    /// Returns true, and clears the deadline, if the member's rebalance timeout has expired. The caller starts a new
    /// timeout in case the removal fails.
    mutating func isLate(_ key: ConsumerMemberKey, now: Instant) -> Bool {
        guard let known = tasks[key], known.deadline <= now else { return false }
        tasks[key] = nil
        return true
    }

    /// Discards the deadlines of a removed member.
    mutating func forget(_ key: ConsumerMemberKey) {
        sessions[key] = nil
        tasks[key] = nil
    }
}

internal import Model

/// The group ID and member ID that identify a member of a consumer, share or streams group.
struct GroupMemberKey: Hashable, Sendable {
    let group: Identifier
    let member: Identifier
}

/// The session and rebalance deadlines of members. They are kept in memory only. A rebalance deadline bounds the time
/// that a member has for a required action, such as revoking partitions.
struct MemberSessionTracker: Sendable {
    private struct Session {
        var deadline: Instant
        /// The due time of the shard timer that will check this session.
        var timerDueAt: Instant

        /// Updates the deadline. Returns false, changing nothing, if the existing timer would fire after it.
        mutating func move(to deadline: Instant) -> Bool {
            guard timerDueAt <= deadline else { return false }
            self.deadline = deadline
            return true
        }
    }

    private var sessions: [GroupMemberKey: Session] = [:]
    private var rebalanceDeadlines: [GroupMemberKey: (epoch: Int32, deadline: Instant)] = [:]

    /// Renews a member's session. Returns the due time for a new timer if no existing timer fires early enough.
    mutating func renewSession(
        _ key: GroupMemberKey, at now: Instant, timeout length: Duration
    ) -> Instant? {
        let deadline = now + length
        if let place = sessions.index(forKey: key), sessions.values[place].move(to: deadline) {
            return nil
        }
        sessions[key] = Session(deadline: deadline, timerDueAt: deadline)
        return deadline
    }

    enum SessionCheckResult: Equatable {
        /// The session expired. It is restarted so that the removal is retried if its write fails.
        case expired(nextCheck: Instant)
        case checkAgain(at: Instant)
        case staleTimer
    }

    /// Checks a session when its timer fires. `length` is the session timeout.
    mutating func checkSession(
        at key: GroupMemberKey, due: Instant, now: Instant, length: Duration
    ) -> SessionCheckResult {
        guard let session = sessions[key], session.timerDueAt == due else { return .staleTimer }
        guard session.deadline > now else {
            let next = now + length
            sessions[key] = Session(deadline: next, timerDueAt: next)
            return .expired(nextCheck: next)
        }
        sessions[key]?.timerDueAt = session.deadline
        return .checkAgain(at: session.deadline)
    }

    /// Starts a member's rebalance timeout. Returns the timer's due time, or nil if one is running for this epoch.
    mutating func startRebalanceTimeout(
        _ key: GroupMemberKey, epoch: Int32, by deadline: Instant
    ) -> Instant? {
        if let known = rebalanceDeadlines[key], known.epoch == epoch { return nil }
        rebalanceDeadlines[key] = (epoch, deadline)
        return deadline
    }

    mutating func cancelRebalanceTimeout(_ key: GroupMemberKey) { rebalanceDeadlines[key] = nil }

    /// Returns true, and clears the deadline, if the member's rebalance timeout has expired. The caller starts a new
    /// timeout in case the removal fails.
    mutating func expireRebalanceTimeout(_ key: GroupMemberKey, now: Instant) -> Bool {
        guard let known = rebalanceDeadlines[key], known.deadline <= now else { return false }
        rebalanceDeadlines[key] = nil
        return true
    }

    /// Discards the deadlines of a removed member.
    mutating func remove(_ key: GroupMemberKey) {
        sessions[key] = nil
        rebalanceDeadlines[key] = nil
    }
}

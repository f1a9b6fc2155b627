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
        /// The time at which the timer that checks this session's expiry fires.
        var timerDueAt: Instant

        /// Sets the session deadline. Returns false without changing it if the existing timer would fire after the new
        /// deadline.
        mutating func move(to deadline: Instant) -> Bool {
            guard timerDueAt <= deadline else { return false }
            self.deadline = deadline
            return true
        }
    }

    private var sessions: [GroupMemberKey: Session] = [:]
    private var rebalanceDeadlines: [GroupMemberKey: (epoch: Int32, deadline: Instant)] = [:]

    /// Renews a member's session. Sets `timer` unless an existing timer fires early enough.
    mutating func renewSession(
        _ key: GroupMemberKey, timeout: Duration, timer: GroupTimer,
        _ context: inout GroupEventContext
    ) {
        let deadline = context.now + timeout
        if let index = sessions.index(forKey: key), sessions.values[index].move(to: deadline) {
            return
        }
        sessions[key] = Session(deadline: deadline, timerDueAt: deadline)
        context.setTimer(timer, at: deadline)
    }

    /// Handles a member's session timer, which was set for `due`, and schedules `timer` for the next check. Returns
    /// true if the session has expired. An expired session is restarted, so that the member's removal is retried if the
    /// write fails.
    mutating func expireSession(
        _ key: GroupMemberKey, due: Instant, timeout: Duration, timer: GroupTimer,
        _ context: inout GroupEventContext
    ) -> Bool {
        guard let session = sessions[key], session.timerDueAt == due else { return false }
        let hasExpired = session.deadline <= context.now
        let deadline = hasExpired ? context.now + timeout : session.deadline
        sessions[key] = Session(deadline: deadline, timerDueAt: deadline)
        context.setTimer(timer, at: deadline)
        return hasExpired
    }

    /// Starts a member's rebalance timeout and sets `timer`, unless a timeout is already running for this epoch.
    mutating func startRebalanceTimeout(
        _ key: GroupMemberKey, epoch: Int32, timeout: Duration, timer: GroupTimer,
        _ context: inout GroupEventContext
    ) {
        guard rebalanceDeadlines[key]?.epoch != epoch else { return }
        let deadline = context.now + timeout
        rebalanceDeadlines[key] = (epoch, deadline)
        context.setTimer(timer, at: deadline)
    }

    mutating func cancelRebalanceTimeout(_ key: GroupMemberKey) { rebalanceDeadlines[key] = nil }

    /// Returns true, and clears the deadline, if the member's rebalance timeout has expired. The caller starts a new
    /// timeout, so that a failed removal of the member is retried.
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

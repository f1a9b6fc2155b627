public import InternalRecords
public import Model

/// An action that the group coordinator's state machine returns for its caller to perform, such as a log append or a
/// response. Effects run in order.
public enum GroupEffect: Equatable, Sendable {
    /// Sends the response to a request.
    case reply(RequestTicket, GroupReply)
    /// Appends the records to the log, inside the producer's transaction if `by` is set. The driver must call
    /// `GroupCoordinatorShard.appended` before it handles another event, and pass `then` to `committed` once the
    /// records commit.
    case write([GroupRecord], by: TransactionalOffsetProducer?, then: GroupWriteCompletion)
    /// Matches the group's `patterns` against all topic names, off the event loop. The driver reports the result to
    /// `GroupCoordinatorShard.applyResolvedRegexes`.
    case resolve(group: Identifier)
    /// Computes the group's target assignment off the event loop. After performing the other effects of this event, the
    /// driver gets the task from `beginTargetTask` and passes its result to `targetComputed`.
    case computeTarget(group: Identifier)
    /// Asks the share coordinators to initialize or delete share state. The driver reports the result to
    /// `GroupCoordinatorShard.shareStateChanged`.
    case changeShareState(ShareStateTask)
    /// Reports a completed rebalance.
    case rebalanced(group: Identifier, RebalanceSummary)
    /// Reports a warm-up task of a streams group that has not caught up for a long time.
    case warmupIsSlow(group: Identifier, SlowWarmup)
}

/// A warm-up task that has not caught up for a long time. The group stays unbalanced until the task catches up.
public struct SlowWarmup: Equatable, Sendable {
    public let member: Identifier
    public let task: TaskID
    /// The number of changelog offsets that the member has not restored, or nil if the member has not reported them.
    public let lag: Int64?
}

/// The action to take once a write has been committed.
public enum GroupWriteCompletion: Equatable, Sendable {
    case nothing
    /// Sends a response. If the write fails, the response carries the error instead.
    case reply(RequestTicket, GroupReply)
    /// Sends several responses. If the write fails, each carries the error instead.
    case replies([PendingGroupReply])
    /// Sends the SyncGroup responses of a classic group, now that the leader's assignment is stored.
    case assignment(group: Identifier, generation: Int32)
    /// Starts the sessions of a consumer group that was downgraded to a classic group, and its rebalance if it needs
    /// one. Sends the response to the JoinGroup request that has caused the downgrade, if there is one.
    case downgraded(group: Identifier, replying: PendingGroupReply? = nil)
    /// Asks the share coordinators to initialize or delete share state, now that the intended change is in the log.
    case shareStates(ShareStateTask)
    /// Marks a write that saves the committed offsets of a deleted topic, or restores these offsets after the topic is
    /// undeleted. If the write fails, the coordinator retries the write.
    case retainedOffsets
}

/// A response paired with the ticket of its request.
public struct PendingGroupReply: Equatable, Sendable {
    public let ticket: RequestTicket
    public let reply: GroupReply
}

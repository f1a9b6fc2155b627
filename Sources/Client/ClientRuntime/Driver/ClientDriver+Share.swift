internal import ClientCore
public import Model

// Share consumer operations that the application invokes.

extension ClientDriver {
    /// Joins the share group with a subscription to these topics, or replaces the current subscription.
    public func subscribeShareGroup(_ topics: [Identifier]) throws(ClientError) {
        try core.subscribeShareGroup(topics, now: now)
        scheduleAdvance()
    }

    /// Notifies the share consumer that the application has started a poll.
    public func sharePollStarted() throws(ClientError) {
        try core.sharePollStarted(now: now)
        scheduleAdvance()
    }

    /// Notifies the share consumer that the poll has returned and the application is processing records.
    public func sharePollEnded() {
        core.sharePollEnded(now: now)
        scheduleAdvance()
    }

    /// Removes and returns up to `max.poll.records` acquired records.
    public func takeShareRecords() throws(ClientError) -> [ShareRecord] {
        scheduleAdvance()
        return try core.takeShareRecords()
    }

    /// Stores the application's acknowledgement of a share group record. The next poll or commit sends it.
    public func acknowledge(
        _ partition: TopicPartition, _ offset: Offset, _ type: AcknowledgeType
    ) throws(ClientError) {
        try core.acknowledge(partition, offset, type)
    }

    /// Sends the pending acknowledgements and passes their results to `then`.
    public func commitAcknowledgements(
        within limit: Duration, then: @escaping ([AcknowledgementOutcome]) -> Void
    ) {
        operationCount += 1
        shareCommits[operationCount] = then
        core.commitAcknowledgements(operationID: operationCount, within: limit, now: now)
        scheduleAdvance()
    }

    /// Releases the acquired records and leaves the share group.
    public func leaveShareGroup(then: @escaping () -> Void) {
        leaveCompletions.append(then)
        core.leaveShareGroup(now: now)
        scheduleAdvance()
    }
}

public import Model

// Share consumer operations that the application invokes.

extension ClientDriver {
    /// Joins the share group with a subscription to these topics, or replaces the current subscription.
    public func subscribeShared(_ topics: [Identifier]) throws(ClientError) {
        try core.subscribeShared(topics, now: now)
        advanceLater()
    }

    /// Records that the application has started a poll.
    public func sharedPollBegan() throws(ClientError) {
        try core.sharedPollBegan(now: now)
        advanceLater()
    }

    /// Records that the poll has returned and the application is processing records.
    public func sharedPollEnded() {
        core.sharedPollEnded(now: now)
        advanceLater()
    }

    /// Removes and returns up to `max.poll.records` acquired records.
    public func takeShared() throws(ClientError) -> [ShareRecord] {
        advanceLater()
        return try core.takeShared()
    }

    /// Records an acknowledgement, which the next poll or commit sends.
    public func acknowledge(
        _ partition: TopicPartition, _ offset: Offset, _ type: AcknowledgeType
    ) throws(ClientError) {
        try core.acknowledge(partition, offset, type)
    }

    /// Sends the pending acknowledgements and passes their results to `then`.
    public func commitShared(
        within limit: Duration, then: @escaping ([AcknowledgementOutcome]) -> Void
    ) {
        wishCount += 1
        shareCommits[wishCount] = then
        core.commitShared(wish: wishCount, within: limit, now: now)
        advanceLater()
    }

    /// Releases the acquired records and leaves the share group.
    public func leaveShared(then: @escaping () -> Void) {
        goodbyes.append(then)
        core.leaveShared(now: now)
        advanceLater()
    }
}

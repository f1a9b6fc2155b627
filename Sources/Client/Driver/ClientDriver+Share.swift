public import Model

// What the application of a share consumer wants.

extension ClientDriver {
    /// Becomes a member of the share group that reads these topics, or changes them.
    public func subscribeShared(_ topics: [Identifier]) throws(ClientError) {
        try core.subscribeShared(topics, now: now)
        advanceLater()
    }

    /// The application waits for borrowed records.
    public func sharedPollBegan() throws(ClientError) {
        try core.sharedPollBegan(now: now)
        advanceLater()
    }

    /// The application works.
    public func sharedPollEnded() {
        core.sharedPollEnded(now: now)
        advanceLater()
    }

    /// Borrowed records, up to `max.poll.records`.
    public func takeShared() throws(ClientError) -> [ShareRecord] {
        advanceLater()
        return try core.takeShared()
    }

    /// Says what is to become of a record.
    public func acknowledge(
        _ partition: TopicPartition, _ offset: Offset, _ type: AcknowledgeType
    ) throws(ClientError) {
        try core.acknowledge(partition, offset, type)
    }

    /// Sends what was acknowledged, and tells what became of it.
    public func commitShared(
        within limit: Duration, then: @escaping ([AcknowledgementOutcome]) -> Void
    ) {
        wishCount += 1
        shareCommits[wishCount] = then
        core.commitShared(wish: wishCount, within: limit, now: now)
        advanceLater()
    }

    /// Gives back what was borrowed and leaves the share group.
    public func leaveShared(then: @escaping () -> Void) {
        goodbyes.append(then)
        core.leaveShared(now: now)
        advanceLater()
    }
}

public import Model

// Operations that the application invokes. The driver calls `advance` after each operation.

extension ClientStateMachine {
    /// Queues a single request. The result is a `responded` or `failed` effect with the returned ID.
    public mutating func call(
        _ request: OutgoingRequest, to destination: RequestDestination,
        within limit: Duration? = nil,
        now: Instant
    ) -> CallID {
        callCount += 1
        let id = CallID(rawValue: callCount)
        if isClosed {
            effects.append(.failed(id, .closed))
        } else {
            calls.add(
                id, request, to: destination, within: limit ?? configuration.operationTimeout,
                now: now, effects: &effects)
        }
        return id
    }

    /// Appends a record to the producer's buffer. The record's `DeliveryReport` contains `token`.
    public mutating func send(
        _ record: ProducerRecord, token: UInt64, now: Instant, wallTime: Timestamp
    ) throws(ClientError) -> AppendOutcome {
        guard !isClosed else { throw .closed }
        precondition(producer != nil, "send requires a producer configuration")
        try transactions?.willSend()
        do {
            return try producer?.append(
                record, token: token, metadata: &metadata, now: now, wallTime: wallTime)
                ?? .bufferFull
        } catch {
            failTransaction(because: error)
            throw error
        }
    }

    /// Returns the handle of a topic for `send(copying:token:now:)`.
    public mutating func producerHandle(forTopic name: Identifier) -> ProducerTopicHandle {
        guard let index = producer?.index(of: name, metadata: &metadata) else {
            preconditionFailure("a topic handle requires a producer configuration")
        }
        return ProducerTopicHandle(index: index)
    }

    /// Appends a copy of a record to the producer's buffer. The record's `DeliveryReport` contains `token`.
    ///
    /// - Throws: `ClientError` if the record is too large, its partition does not exist, or the producer cannot send.
    public mutating func send(copying record: TransientRecord, token: UInt64, now: Instant)
        throws(ClientError) -> AppendOutcome
    {
        guard !isClosed else { throw .closed }
        try transactions?.willSend()
        do {
            return try producer?.append(
                copying: record, token: token, metadata: &metadata, now: now)
                ?? .bufferFull
        } catch {
            failTransaction(because: error)
            throw error
        }
    }

    /// Sends all buffered records without lingering, and emits `flushed` when they have completed.
    public mutating func flush() {
        producer?.flush(effects: &effects)
    }

    /// Replaces the consumer's assignment with these partitions.
    public mutating func assign(
        _ assignment: [(partition: TopicPartition, start: StartPosition)]
    ) {
        consumer?.assign(assignment, metadata: &metadata)
    }

    /// Reads all current and future partitions of the subscribed topics without joining a group.
    ///
    /// - Throws: `invalidPattern`, `closed`.
    public mutating func subscribeWithoutGroup(_ subscription: Subscription) throws(ClientError) {
        guard !isClosed else { throw .closed }
        consumer?.subscribeWithoutGroup(try SubscribedTopics(subscription), metadata: &metadata)
    }

    /// Moves the consumer's position in a partition to `start`. Returns false if the partition is not assigned.
    public mutating func seek(_ partition: TopicPartition, to start: StartPosition) -> Bool {
        consumer?.seek(partition, to: start) ?? false
    }

    /// Rewinds each partition to the given offset, the first one that the application has not processed. The records
    /// from that offset onward are returned again and are not committed.
    public mutating func rewind(from offsets: [TopicPartition: Offset]) {
        consumer?.rewind(from: offsets)
    }

    /// Pauses or resumes fetching from a partition. Returns false if the partition is not assigned.
    public mutating func setPaused(_ partition: TopicPartition, _ isPaused: Bool) -> Bool {
        consumer?.setPaused(partition, isPaused) ?? false
    }

    /// Returns the offset of the next record to return to the application, or nil if it is not known yet.
    public func position(of partition: TopicPartition) -> Offset? {
        consumer?.position(of: partition)
    }

    /// Returns true if the consumer has reported `topicDeleted` for a topic, and the topic is still missing.
    public func isDeleted(_ topic: Identifier) -> Bool {
        consumer?.cursors.contains { $0.partition.topic == topic && $0.isTopicDeleted } == true
    }

    /// Removes and returns the consumer's notices. The driver must call this method before each `take`.
    public mutating func takeNotices() -> [ConsumerNotice] {
        guard let notices = consumer?.takeNotices(), !notices.isEmpty else { return [] }
        hadPollResult = consumer?.hasPollResult == true
        return notices
    }

    /// Returns the end of the readable records according to the last fetch response, or nil if it is not known yet.
    package func endOffset(of partition: TopicPartition) -> Offset? {
        guard let index = consumer?.index(of: partition), let cursor = consumer?.cursors[index]
        else { return nil }
        return endOffset(of: cursor)
    }

    private func endOffset(of cursor: PartitionPosition) -> Offset? {
        let isCommitted = consumer?.configuration.isolationLevel == .readCommitted
        let end = isCommitted ? cursor.lastStableOffset : cursor.highWatermark
        return end == .none ? nil : end
    }

    /// The current counters and gauges.
    public var statistics: ClientStatistics {
        var statistics = ClientStatistics()
        statistics.connections = network.connections.count(where: \.isReady)
        statistics.responses = network.responses.count
        statistics.responseTime = network.responses.time
        statistics.producerBufferBytes = producer?.bufferUsed
        for cursor in consumer?.cursors ?? [] where cursor.position >= .zero {
            guard let end = endOffset(of: cursor) else { continue }
            statistics.lags[cursor.partition] =
                max(end, cursor.position).rawValue - cursor.position.rawValue
        }
        return statistics
    }

    /// Removes and returns about `limit` bytes of fetched data. Throws a partition's error once the records that
    /// precede it have been returned. A persistent error is thrown again after each retry.
    public mutating func take(atMost limit: Int = .max) throws(ClientError) -> [FetchedChunk] {
        guard !isClosed else { throw .closed }
        if let failure = consumer?.takeFailure() {
            // Reset the flag so that any remaining records or errors trigger another `recordsReady`.
            hadPollResult = false
            throw failure
        }
        let chunks = consumer?.take(atMost: limit) ?? []
        hadPollResult = consumer?.hasPollResult == true
        return chunks
    }

    /// Fails all pending operations and closes all connections.
    public mutating func close(now: Instant) {
        guard !isClosed else { return }
        isClosed = true
        producer?.close(effects: &effects)
        transactions?.completeWaiters(with: .closed, effects: &effects)
        calls.close(effects: &effects)
        closeGroup()
        withShare { share, _, _ in share.close() }
        network.close(now: now)
        effects += network.effects
        network.effects.removeAll()
        network.events.removeAll()
    }
}

internal import Bytes
internal import Model
internal import Records

/// The result of appending a record to the producer's buffer.
public enum AppendOutcome: Hashable, Sendable {
    /// The record was buffered. A `DeliveryReport` will report its result.
    case appended
    /// The buffer is full. Retry after the `bufferAvailable` effect.
    case bufferFull
}

extension ProducerStateMachine {
    /// Appends a record to the producer's buffer. The record's `DeliveryReport` will contain `token`. Throws if the
    /// record is too large or its target partition does not exist.
    mutating func append(
        _ record: ProducerRecord, token: UInt64, metadata: inout MetadataCache, now: Instant,
        wallTime: Timestamp
    ) throws(ClientError) -> AppendOutcome {
        let size = RecordBatchBuilder.sizeMax(
            key: record.key, value: record.value, headers: record.headers)
        let largest = RecordBatchHeader.size + size
        guard largest <= configuration.requestBytesMax else {
            throw .recordTooLarge(size: largest, limit: configuration.requestBytesMax)
        }
        let topic = index(of: record.topic, metadata: &metadata)
        if let partition = record.partition {
            let count = topics[topic].count
            guard partition >= 0, count == 0 || Int(partition) < count else {
                throw .unknownPartition(
                    TopicPartition(record.topic, partition), partitionCount: count)
            }
        }
        guard reserve(size) else { return .bufferFull }
        let number = appended
        appended += 1
        let timestamp = record.timestamp ?? wallTime
        guard topics[topic].count > 0 else {
            metadata.requestUpdateWithBackoff()
            topics[topic].waiting.append(
                WaitingRecord(
                    record: record, token: token, size: size, number: number,
                    timestamp: timestamp, arrivedAt: now,
                    deadline: now + configuration.blockMax))
            return .appended
        }
        enqueue(
            record, topic: topic, token: token, number: number, size: size, timestamp: timestamp,
            now: now)
        return .appended
    }

    /// Appends a record directly to its batch. A record that must wait for metadata or is invalid takes the path of a
    /// `ProducerRecord`.
    mutating func append(
        copying record: TransientRecord, token: UInt64, metadata: inout MetadataCache, now: Instant
    ) throws(ClientError) -> AppendOutcome {
        let (topic, size) = (record.topic.index, record.sizeMax)
        let count = topics[topic].count
        guard (0..<count).contains(Int(record.partition ?? 0)),
            RecordBatchHeader.size + size <= configuration.requestBytesMax
        else {
            return try append(
                record.detached(topic: topics[topic].name), token: token, metadata: &metadata,
                now: now, wallTime: record.timestamp)
        }
        guard reserve(size) else { return .bufferFull }
        let hashedKey = configuration.partitionerIgnoresKeys ? nil : record.key
        let partition =
            record.partition ?? hashedKey.map { Murmur2.partition(of: $0, among: count) }
            ?? stickyPartition(topic: topic, size: size, now: now)
        activeQueue(topic: topic, partition: partition).append(
            copying: record, size: size, token: token, number: appended, now: now)
        appended += 1
        return .appended
    }

    /// Returns the topic's index in `topics`. If the topic is new, adds it and requests its metadata.
    mutating func index(of name: Identifier, metadata: inout MetadataCache) -> Int {
        if lastTopic < topics.count, topics[lastTopic].name == name { return lastTopic }
        if let index = topicIndex[name] {
            lastTopic = index
            return index
        }
        let index = topics.count
        topicIndex[name] = index
        topics.append(
            Topic(name: name, sticky: StickyPartitioner(stickyBytes: configuration.batchBytes)))
        metadata.addTopic(name)
        refresh(index, from: metadata)
        return index
    }

    private mutating func enqueue(
        _ record: ProducerRecord, topic: Int, token: UInt64, number: UInt64, size: Int,
        timestamp: Timestamp, now: Instant
    ) {
        let count = topics[topic].count
        let hashedKey = configuration.partitionerIgnoresKeys ? nil : record.key
        let partition =
            record.partition ?? hashedKey.map { Murmur2.partition(of: $0, among: count) }
            ?? stickyPartition(topic: topic, size: size, now: now)
        activeQueue(topic: topic, partition: partition).append(
            key: record.key, value: record.value, headers: record.headers, timestamp: timestamp,
            size: size, token: token, number: number, now: now)
    }

    /// Returns the queue of a partition that is about to receive a record.
    private mutating func activeQueue(topic: Int, partition: Int32) -> PartitionBatchQueue {
        let queue = topics[topic].queues[Int(partition)]
        if !queue.isActive {
            queue.isActive = true
            active.append(queue)
        }
        return queue
    }

    /// Returns the partition for a record that has no partition of its own, and whose key is missing or ignored.
    private mutating func stickyPartition(topic: Int, size: Int, now: Instant) -> Int32 {
        let count = topics[topic].count
        var available = topics[topic].available
        var queueSizes: [Int] = []
        if topics[topic].sticky.isSwitchDue, configuration.partitionsAdaptively {
            available = responsivePartitions(of: topics[topic], now: now)
            queueSizes = available.map { topics[topic].queues[Int($0)].closed.count }
        }
        return topics[topic].sticky.partition(
            forRecordOf: size, available: available, queueSizes: queueSizes, count: count,
            using: &random)
    }

    /// Returns the partitions whose leader has not been stalled for longer than the availability timeout. If all
    /// leaders are stalled, returns all partitions that have a leader.
    private func responsivePartitions(of topic: Topic, now: Instant) -> [Int32] {
        let available = topic.available.filter { topic.queues.indices.contains(Int($0)) }
        let responsive = available.filter { partition in
            guard let since = topic.leaders[partition].flatMap({ stalledSince[$0] }) else {
                return true
            }
            return now - since <= configuration.partitionAvailabilityTimeout
        }
        return responsive.isEmpty ? available : responsive
    }

    // MARK: Metadata

    /// Applies new metadata: requeues batches in flight to former leaders, creates queues for new partitions and
    /// enqueues the records that waited for their topic.
    mutating func metadataChanged(
        _ metadata: MetadataCache, now: Instant, effects: inout [ClientEffect]
    ) {
        if configuration.usesSequenceNumbers {
            for queue in active where !queue.inFlight.isEmpty {
                guard let view = metadata.partition(queue.partition) else { continue }
                if view.leader != .none, view.leaderEpoch > queue.triedEpoch {
                    queue.reenqueueInFlight()
                }
            }
        }
        for index in topics.indices {
            refresh(index, from: metadata)
            let count = topics[index].count
            for queue in topics[index].queues {
                let isMissing = count > 0 && Int(queue.partition.partition) >= count
                queue.missingSince = isMissing ? queue.missingSince ?? now : nil
            }
            if count == 0 {
                guard let code = metadata.rejection(of: topics[index].name) else { continue }
                failWaiting(
                    of: index, with: .rejected(code, message: nil), effects: &effects)
            } else if !topics[index].waiting.isEmpty {
                admitWaiting(of: index, now: now, effects: &effects)
            }
        }
    }

    private mutating func refresh(_ index: Int, from metadata: MetadataCache) {
        guard let view = metadata.topics[topics[index].name] else {
            topics[index].count = 0
            return
        }
        if topics[index].count != view.partitions.count { topics[index].sticky.resetPartition() }
        topics[index].count = view.partitions.count
        while topics[index].queues.count < view.partitions.count {
            let number = Int32(topics[index].queues.count)
            topics[index].queues.append(
                PartitionBatchQueue(TopicPartition(view.name, number), configuration))
        }
        topics[index].leaders = Dictionary(view.partitions.map { ($0.partition, $0.leader) }) { $1 }
        let available = view.available
        if available != topics[index].available {
            topics[index].available = available
            topics[index].sticky.resetPartition()
        }
    }

    private mutating func admitWaiting(
        of index: Int, now: Instant, effects: inout [ClientEffect]
    ) {
        let waiting = topics[index].waiting
        topics[index].waiting = []
        let count = topics[index].count
        for item in waiting {
            if let partition = item.record.partition, Int(partition) >= count {
                let at = TopicPartition(item.record.topic, partition)
                fail(item, with: .unknownPartition(at, partitionCount: count), effects: &effects)
                continue
            }
            enqueue(
                item.record, topic: index, token: item.token, number: item.number,
                size: item.size, timestamp: item.timestamp, now: item.arrivedAt)
        }
    }

    /// Fails the records that wait for topic metadata after authentication has failed.
    mutating func handleAuthenticationFailure(_ error: ClientError, effects: inout [ClientEffect]) {
        for index in topics.indices { failWaiting(of: index, with: error, effects: &effects) }
    }

    mutating func failWaiting(
        of index: Int, with error: ClientError, effects: inout [ClientEffect]
    ) {
        let waiting = topics[index].waiting
        topics[index].waiting = []
        for item in waiting { fail(item, with: error, effects: &effects) }
    }

    private mutating func fail(
        _ item: WaitingRecord, with error: ClientError, effects: inout [ClientEffect]
    ) {
        transaction?.recordFailure(error)
        effects.append(
            .delivered(
                DeliveryReport(failing: item.record, token: item.token, with: error))
        )
        release(item.size, effects: &effects)
        checkFlush(effects: &effects)
    }

    /// Fails the records whose topic metadata did not arrive within `max.block.ms`.
    mutating func expireWaiting(
        metadata: MetadataCache, now: Instant, effects: inout [ClientEffect]
    ) {
        for index in topics.indices {
            while let first = topics[index].waiting.first, now >= first.deadline {
                topics[index].waiting.removeFirst()
                let cause = metadata.topicErrors[topics[index].name]?.name
                let error = ClientError.timedOut(
                    operation: "fetching metadata for topic \(topics[index].name)",
                    limit: configuration.blockMax, cause: cause)
                fail(first, with: error, effects: &effects)
            }
        }
    }
}

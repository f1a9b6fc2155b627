internal import Bytes
internal import Model
internal import Records
internal import Wire
internal import WireMessages

/// The consumer's fetch state machine. It tracks positions, builds Fetch and ListOffsets requests and recovers from
/// their errors. It corresponds to Kafka's `Fetcher` and `SubscriptionState`.
///
/// At most one fetch is in flight per broker, covering all its fetchable partitions. A partition is not fetchable while
/// it is paused, its buffer is full or its position is being looked up. Fetched data stays in `chunks` until the
/// application polls. Memory is bounded by `bufferMax` bytes plus one response per broker.
struct ConsumerStateMachine {
    /// An in-flight Fetch or ListOffsets request. It stores each partition's seek counter (`generation`), so that a
    /// response that predates a seek is ignored.
    struct InFlightRequest {
        let partitions: [(partition: TopicPartition, generation: Int)]
        /// The time at which the response becomes overdue and triggers a metadata refresh.
        let overdueAt: Instant
    }

    let configuration: ConsumerConfiguration
    let retry: ExponentialBackoff
    let preferredReplicaMax: Duration
    let slowResponseThreshold: Duration
    /// The earliest time at which an overdue response may trigger another metadata refresh.
    var nextOverdueCheck = Instant.zero
    /// The position and fetch state of each assigned partition. The array is rotated by one after each round of fetches
    /// for fairness.
    var cursors: [PartitionPosition] = []
    var fetches: [BrokerID: InFlightRequest] = [:]
    var sessions: [BrokerID: FetchSessionHandler] = [:]
    var listOffsetsRequests: [BrokerID: InFlightRequest] = [:]
    var chunks: [(generation: Int, chunk: FetchedChunk)] = []
    var bufferedBytes = 0
    /// The errors that polls will throw, at most one per partition. `partition` is nil if an error is not specific to a
    /// partition.
    var failures: [(partition: TopicPartition?, error: ClientError)] = []
    /// The notices that the application has not received.
    var notices: [ConsumerNotice] = []
    /// The events for the log, which the owner drains.
    var events: [ClientEvent] = []
    /// The ID that each topic had when the group last revoked one of its partitions from this consumer.
    var revokedTopicIDs: [Identifier: TopicID] = [:]
    var random: PRNG
    private var cursorCount = 0
    /// The topics whose partitions are all read without a group. Set by `subscribeWithoutGroup`.
    private(set) var grouplessSubscription: SubscribedTopics?
    /// The wall-clock time of the last loop iteration, used to resolve time-based start positions.
    var wallTime = Timestamp(0)

    /// The number of buffered bytes at which fetching stops. As in Kafka, a limit of 0 still fetches one batch.
    var bufferMax: Int { max(configuration.maxBytes, 1) }

    init(_ configuration: ConsumerConfiguration, client: ClientConfiguration, random: PRNG) {
        self.configuration = configuration
        self.random = random
        retry = ExponentialBackoff(initial: client.retryBackoff, maximum: client.retryBackoffMax)
        preferredReplicaMax = client.metadataMaxAge
        slowResponseThreshold = client.slowResponseThreshold
    }

    func index(of partition: TopicPartition) -> Int? {
        cursors.firstIndex { $0.partition == partition }
    }

    // MARK: Application operations

    /// Replaces the consumer's assignment. A previously assigned partition keeps its position if its start is
    /// `current`.
    mutating func assign(
        _ assignment: [(partition: TopicPartition, start: StartPosition)],
        metadata: inout MetadataCache
    ) {
        if grouplessSubscription != nil { metadata.needsAllTopics = false }
        grouplessSubscription = nil
        let before = cursors
        cursors = assignment.map { entry in
            switch entry.start {
            case .offset(let offset):
                return withFreshGeneration(PartitionPosition(entry.partition, at: offset))
            case .offsetInTopic(let offset, let id):
                return withFreshGeneration(PartitionPosition(entry.partition, at: offset, in: id))
            case .reset(let reset):
                return withFreshGeneration(PartitionPosition(entry.partition, at: reset))
            case .current:
                return before.first { $0.partition == entry.partition }
                    ?? withFreshGeneration(
                        PartitionPosition(entry.partition, at: configuration.offsetReset))
            }
        }
        let generations = Dictionary(
            cursors.map { ($0.partition, $0.generation) }, uniquingKeysWith: { first, _ in first })
        chunks.removeAll { generations[$0.chunk.partition] != $0.generation }
        failures.removeAll { $0.partition.map { generations[$0] == nil } ?? false }
        recomputeBufferedBytes()
        let topics = Set(cursors.map(\.partition.topic))
        for topic in topics.sorted() { metadata.addTopic(topic) }
        for topic in Set(before.map(\.partition.topic)).subtracting(topics) {
            metadata.removeTopic(topic)
        }
    }

    /// Reads all current and future partitions of these topics, starting at `offsetReset`.
    mutating func subscribeWithoutGroup(_ topics: SubscribedTopics, metadata: inout MetadataCache) {
        assign([], metadata: &metadata)
        grouplessSubscription = topics
        switch topics.subscription {
        case .topics(let names): for name in names { metadata.addTopic(name) }
        case .pattern: metadata.needsAllTopics = true
        }
        addSubscribedPartitions(metadata)
    }

    /// Starts reading the new partitions of topics that were subscribed without a group. A partition that has
    /// disappeared keeps its position, because it may be missing only briefly.
    mutating func addSubscribedPartitions(_ metadata: MetadataCache) {
        guard let grouplessSubscription else { return }
        let known = Set(cursors.map(\.partition))
        for name in grouplessSubscription.names(metadata) {
            for view in metadata.topics[name]?.partitions ?? [] {
                let partition = TopicPartition(name, view.partition)
                guard !known.contains(partition) else { continue }
                cursors.append(
                    withFreshGeneration(PartitionPosition(partition, at: configuration.offsetReset))
                )
            }
        }
    }

    /// Initializes the seek counter (`generation`) of a newly assigned partition to an unused value, so that responses
    /// for an earlier assignment of the same partition are ignored.
    mutating func withFreshGeneration(_ cursor: PartitionPosition) -> PartitionPosition {
        var cursor = cursor
        cursorCount += 1
        (cursor.assignment, cursor.generation) = (cursorCount, cursorCount << 32)
        return cursor
    }

    /// Moves the consumer's position in a partition and drops the partition's buffered records. Returns false if the
    /// partition is not assigned.
    mutating func seek(_ partition: TopicPartition, to start: StartPosition) -> Bool {
        guard let index = index(of: partition) else { return false }
        guard cursors[index].state != .topicRecreated else { return true }
        switch start {
        case .offset(let offset): cursors[index].seek(to: offset)
        case .offsetInTopic(let offset, let id):
            cursors[index].seek(to: offset)
            cursors[index].topicID = id
        case .reset(let reset): cursors[index].reset(to: reset)
        case .current: return true
        }
        chunks.removeAll { $0.chunk.partition == partition }
        failures.removeAll { $0.partition == partition }
        recomputeBufferedBytes()
        return true
    }

    /// Rewinds each partition to the given offset, so that the records from there on are returned again.
    mutating func rewind(from offsets: [TopicPartition: Offset]) {
        for (partition, offset) in offsets {
            guard let position = position(of: partition), offset < position else { continue }
            _ = seek(partition, to: .offset(offset))
        }
    }

    /// Pauses or resumes fetching. Buffered records are still returned. Returns false if the partition is not assigned.
    mutating func setPaused(_ partition: TopicPartition, _ isPaused: Bool) -> Bool {
        guard let index = index(of: partition) else { return false }
        cursors[index].isPaused = isPaused
        return true
    }

    /// Returns the offset of the next record to return to the application, or nil if it is unknown.
    func position(of partition: TopicPartition) -> Offset? {
        guard let index = index(of: partition), cursors[index].position != .none else { return nil }
        return cursors[index].position
    }

    // MARK: Returning records

    var hasPollResult: Bool { !chunks.isEmpty || !failures.isEmpty || !notices.isEmpty }

    /// Removes and returns the oldest error whose partition has no buffered records.
    mutating func takeFailure() -> ClientError? {
        guard !failures.isEmpty else { return nil }
        let waiting = Set(chunks.map(\.chunk.partition))
        let index = failures.firstIndex { $0.partition.map { !waiting.contains($0) } ?? true }
        return index.map { failures.remove(at: $0).error }
    }

    /// Removes and returns about `limit` bytes of fetched data in arrival order, and advances the positions.
    mutating func take(atMost limit: Int = .max) -> [FetchedChunk] {
        var taken: [FetchedChunk] = []
        var size = 0
        var count = 0
        defer { chunks.removeFirst(count) }
        while count < chunks.count, size < limit {
            let first = chunks[count]
            count += 1
            guard let index = index(of: first.chunk.partition) else { continue }
            guard cursors[index].generation == first.generation else { continue }
            cursors[index].position = first.chunk.nextOffset
            cursors[index].hasReturnedRecords = true
            if first.chunk.lastEpoch != .none {
                cursors[index].positionEpoch = first.chunk.lastEpoch
            }
            cursors[index].bufferedBytes -= first.chunk.size
            bufferedBytes -= first.chunk.size
            size += first.chunk.size
            taken.append(first.chunk)
        }
        return taken
    }

    mutating func recomputeBufferedBytes() {
        bufferedBytes = 0
        for index in cursors.indices { cursors[index].bufferedBytes = 0 }
        for item in chunks {
            guard let index = index(of: item.chunk.partition) else { continue }
            cursors[index].bufferedBytes += item.chunk.size
            bufferedBytes += item.chunk.size
        }
    }

    // MARK: Failures

    /// Backs off before the next request for the partition.
    mutating func backOff(_ index: Int, now: Instant) {
        cursors[index].failures += 1
        let delay = retry.delay(after: cursors[index].failures, using: &random)
        cursors[index].notBefore = now + delay
    }

    /// Backs off after a retriable error, and reports the retry.
    mutating func backOff(_ index: Int, after cause: String, of operation: String, now: Instant) {
        backOff(index, now: now)
        events.append(
            .retrying(
                operation: operation, cursors[index].partition, attempts: cursors[index].failures,
                cause: cause))
    }

    /// Reports an error to the next poll and retries the partition after a backoff, because corruption or an
    /// authorization failure may be temporary. Each failed retry reports the error again.
    mutating func fail(_ index: Int, _ error: ClientError, now: Instant) {
        backOff(index, now: now)
        reportError(error, of: cursors[index].partition)
    }

    /// Stores an error for the next poll, replacing any older error for the same partition.
    mutating func reportError(_ error: ClientError, of partition: TopicPartition? = nil) {
        if let index = failures.firstIndex(where: { $0.partition == partition }) {
            failures[index].error = error
        } else {
            failures.append((partition, error))
        }
    }
}

internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import ConnectVerification
internal import Model
internal import Records

/// A blocking reader that fetches the committed records in given offset ranges without joining a consumer group.
final class TopicScanner {
    typealias OffsetRanges = [TopicPartition: Range<Offset>]
    typealias Logs = [TopicPartition: (topicID: TopicID, offsets: Range<Offset>)]

    /// How long a read waits for any partition to advance before the read fails.
    private static let stallTimeout = Duration.seconds(60)

    let admin: BlockingAdmin
    /// False if the scanner also returns the records of open and aborted transactions.
    var readsOnlyCommitted = true
    private let services: PluginServices
    private var partitionNumbers: [TopicPartition: Int] = [:]

    /// - Parameter role: Selects whether the scanner connects with the connector's producer or consumer settings.
    convenience init(_ services: PluginServices, role: ClientSettings.Role) throws(ConnectError) {
        let admin = BlockingAdmin(
            client: try services.setup.clients.clientConfiguration(
                role, id: "connector-verification-\(services.connectorName)"),
            runtime: services.worker.nextRuntime(), interruption: services.interruption)
        self.init(services, admin: admin)
    }

    /// Creates a scanner that reads a connector's topics, so that they can be compared with database tables.
    ///
    /// The scanner normally connects with the consumer settings. If a source connector writes to another Kafka cluster,
    /// the scanner uses the producer settings instead, because only these settings have that cluster's address.
    convenience init(verifying services: PluginServices) throws(ConnectError) {
        let isRemote =
            services.setup.plugin.kind != .sink
            && services.setup.settings.values["producer.override.bootstrap.servers"] != nil
        try self.init(services, role: isRemote ? .producer : .consumer)
    }

    init(_ services: PluginServices, admin: BlockingAdmin) {
        (self.services, self.admin) = (services, admin)
    }

    /// Returns the topic ID and the log start offsets of each selected topic, keyed by topic name.
    ///
    /// - Parameter select: Receives the names of all topics that the scanner may describe, and returns the names of
    ///   the topics to look up.
    func topicStates(select: ([String]) -> [String]) throws(ConnectError)
        -> [String: TableCheckTracker.TopicState]
    {
        let topics = try admin.perform("list the topics") { try await $0.listTopics() }
        let ids = Dictionary(topics.map { ($0.name.text, "\($0.id)") }) { $1 }
        let ranges = try offsetRanges(of: select(ids.keys.sorted()))
        var states: [String: TableCheckTracker.TopicState] = [:]
        for (name, partitions) in Dictionary(grouping: ranges, by: \.key.topic.text) {
            states[name] = TableCheckTracker.TopicState(
                id: ids[name] ?? "", logStartOffsets: partitions.map(\.value.lowerBound.rawValue))
        }
        return states
    }

    /// Returns the offsets from the log start to the last stable offset of each partition. A topic that does not exist
    /// has no partitions.
    func offsetRanges(of topics: [String]) throws(ConnectError) -> OffsetRanges {
        try logs(of: topics).mapValues { $0.offsets }
    }

    /// Returns the result of `offsetRanges`, with the topic ID of each partition.
    func logs(of topics: [String]) throws(ConnectError) -> Logs {
        guard !topics.isEmpty else { return [:] }
        return try admin.perform("read the offsets of the connector's topics") {
            [readsOnlyCommitted] admin in
            var partitions: [TopicPartition] = []
            var topicIDs: [Identifier: TopicID] = [:]
            for described in try await admin.describeTopics(topics.map { Identifier($0) }) {
                if case .failure(.rejected(.unknownTopicOrPartition, _)) = described.result {
                    continue
                }
                let topic = try described.result.get()
                topicIDs[topic.name] = topic.id
                partitions += topic.partitions.indices.map { TopicPartition(topic.name, Int32($0)) }
            }
            let starts = try await admin.listOffsets(partitions.map { ($0, .earliest) })
            let ends = try await admin.listOffsets(
                partitions.map { ($0, .latest) },
                isolation: readsOnlyCommitted ? .readCommitted : .readUncommitted)
            var logs = Logs()
            for (start, end) in zip(starts, ends) {
                let upper = try end.result.get().offset
                let lower = min(try start.result.get().offset, upper)
                logs[start.partition] = (topicIDs[start.partition.topic] ?? .zero, lower..<upper)
            }
            return logs
        }
    }

    /// Passes the records in `ranges` to `receive`, in batches that belong to one partition.
    ///
    /// - Parameter onProgress: Receives the number of offsets that have been read, and the number of all offsets.
    func read(
        _ ranges: OffsetRanges, onProgress: (_ completed: Int64, _ total: Int64) throws -> Void,
        receive: ([ConsumerRecord]) throws -> Void
    ) throws {
        var unread = ranges.filter { !$0.value.isEmpty }
        guard !unread.isEmpty else { return }
        var settings = ConsumerConfiguration()
        settings.isolationLevel = readsOnlyCommitted ? .readCommitted : .readUncommitted
        settings.offsetReset = .earliest
        settings.allowsAutoTopicCreation = false
        let consumer = TaskConsumer(admin.client, settings, runtime: admin.runtime)
        defer { consumer.close(within: .zero) }
        consumer.assign(unread.keys.sorted().map { ($0, .offset(unread[$0]?.lowerBound ?? .zero)) })
        let total = unread.offsetCount
        var lastAdvance = services.uptime
        while let waiting = unread.keys.min() {
            try onProgress(total - unread.offsetCount, total)
            let chunks = try nextChunks(from: consumer)
            for chunk in chunks {
                guard let range = unread[chunk.partition] else { continue }
                var records: [ConsumerRecord] = []
                try chunk.forEachRecord { if range.contains($0.offset) { records.append($0) } }
                try receive(records)
            }
            // Track progress by the consumer's position, which also advances over markers and aborted records.
            for partition in chunks.isEmpty ? Array(unread.keys) : chunks.map(\.partition) {
                guard let range = unread[partition],
                    let position = try consumer.position(of: partition),
                    position > range.lowerBound
                else { continue }
                unread[partition] = position < range.upperBound ? position..<range.upperBound : nil
                if unread[partition] == nil { consumer.setPaused([partition], true) }
                lastAdvance = services.uptime
            }
            guard services.uptime - lastAdvance < Self.stallTimeout else {
                throw ConnectError(
                    .failed, "The worker could not read \(waiting).",
                    remedy: "Check that the partition has a leader.")
            }
        }
    }

    /// Returns a record's partition number, offset and timestamp in the form that `TableComparison` needs.
    func origin(of partition: TopicPartition, offset: Int64, timestamp: Int64, isInWindow: Bool)
        -> TopicRecordOrigin
    {
        let number = partitionNumbers[partition] ?? partitionNumbers.count
        partitionNumbers[partition] = number
        return TopicRecordOrigin(
            partition: number, offset: offset, timestamp: timestamp, isInWindow: isInWindow)
    }

    private func nextChunks(from consumer: TaskConsumer) throws(ConnectError) -> [FetchedChunk] {
        var notice: ConsumerNotice?
        let event = try consumer.poll(
            for: .milliseconds(200), takesRecords: true, services.interruption,
            onNotice: { notice = $0 })
        if let notice {
            throw ConnectError(
                .failed, "Records were deleted while the worker was reading them. \(notice)",
                remedy: "Repeat the operation.")
        }
        switch event {
        case .chunks(let chunks): return chunks
        case .rebalance: return []
        case .failed(let error):
            guard error.isRetriable else { throw .failed("read the connector's topics", error) }
            services.warn("fetchFailed", error)
            return []
        }
    }
}

extension TopicScanner.OffsetRanges {
    fileprivate var offsetCount: Int64 {
        values.reduce(0) { $0 &+ $1.upperBound.rawValue &- $1.lowerBound.rawValue }
    }

    /// Returns these ranges without the offsets before `offsets`. A partition that `offsets` omits keeps its range.
    func starting(at offsets: [TopicPartition: Offset]) -> Self {
        Self(
            uniqueKeysWithValues: map { partition, range in
                let start = Swift.max(offsets[partition] ?? .zero, range.lowerBound)
                return (partition, Swift.min(start, range.upperBound)..<range.upperBound)
            })
    }
}

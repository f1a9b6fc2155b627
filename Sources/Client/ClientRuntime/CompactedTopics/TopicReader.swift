public import Bytes
public import Model
internal import Ports
public import Telemetry

/// A reader that replays a compacted topic and then follows it. It corresponds to the reading half of Kafka's
/// `KafkaBasedLog`, and is confined to one event loop.
///
/// The reader returns only committed records. `readToEnd` therefore also waits for the transactions that are open.
public final class TopicReader {
    public typealias Completion = (ClientError?) -> Void
    /// The receiver of records. A null key is passed as an empty one.
    public typealias Receiver = (_ key: SharedBytes, _ value: SharedBytes?, Offset) -> Void

    private struct Reader {
        let deadline: Instant
        let then: Completion
        /// The offsets to reach, or nil while they are being looked up.
        var ends: [TopicPartition: Offset]?
        var lastFailure: ClientError?
    }

    /// The timeout of `readToEnd`. It exceeds the default transaction timeout.
    private static let readTimeout = Duration.seconds(80)
    private static let retryBackoff = Duration.milliseconds(200)

    private let topic: InternalTopic
    private let log: Log
    private let admin: ClientDriver
    private let consumer: ClientDriver
    private var receive: Receiver = { _, _, _ in }
    private var readers: [Int: Reader] = [:]
    private var readerCount = 0
    private var isCheckScheduled = false
    private var isClosed = false
    private var partitionCount = 0

    public init(
        _ topic: InternalTopic, client: ClientConfiguration, runtime: ClientRuntime, log: Log
    ) {
        (self.topic, self.log) = (topic, log)
        var settings = ConsumerConfiguration()
        (settings.offsetReset, settings.isolationLevel) = (.earliest, .readCommitted)
        settings.allowsAutoTopicCreation = false
        admin = ClientDriver(client, runtime: runtime)
        consumer = ClientDriver(client, consumer: settings, runtime: runtime)
        consumer.onRecords = { [weak self] in self?.receiveRecords() }
    }

    private var loop: any EventLoop { admin.runtime.loop }

    // MARK: Starting

    /// Creates the topic if necessary and reads it. Transient failures are retried until the reader is closed.
    public func start(receive: @escaping Receiver, then: @escaping Completion) {
        self.receive = receive
        open { [self] error in
            guard let error, error.isTransient, !isClosed else { return then(error) }
            log.write(.warn, "internalTopicUnavailable", peer: topic.name.text, ["cause": error])
            loop.scheduleTimer(at: loop.now + Self.retryBackoff) {
                self.start(receive: receive, then: then)
            }
        }
    }

    private func open(then: @escaping Completion) {
        admin.leaders(of: topic.name) { [self] result in
            switch result {
            case .failure(.rejected(.unknownTopicOrPartition, _)): create(then: then)
            case .failure(let error): then(error)
            case .success(let leaders):
                admin.cleanupPolicy(of: topic.name) { [self] policy in
                    if let error = policy.error { return then(error) }
                    if let problem = problem(
                        partitionCount: leaders.count, policy: policy.value ?? nil)
                    {
                        return then(.rejected(.invalidConfig, message: problem))
                    }
                    guard topic.isReadLazily else { return readToEnd(then: then) }
                    assign(partitionCount: leaders.count)
                    then(nil)
                }
            }
        }
    }

    private func create(then: @escaping Completion) {
        guard topic.isCreatedAutomatically else {
            let message =
                "Topic \(topic.name) does not exist. Create it with cleanup.policy=compact."
            return then(.rejected(.invalidConfig, message: message))
        }
        admin.createTopic(topic) { [self] error in
            if let error { return then(error) }
            loop.scheduleTimer(at: loop.now + .milliseconds(50)) { self.open(then: then) }
        }
    }

    private func problem(partitionCount: Int, policy: String?) -> String? {
        if let policy, policy.filter({ $0 != " " }) != "compact" {
            return
                "Topic \(topic.name) has cleanup.policy=\(policy), so retention would delete "
                + "\(topic.contents). Set cleanup.policy=compact."
        }
        guard topic.needsTotalOrder, partitionCount != 1 else { return nil }
        return
            "Topic \(topic.name) has \(partitionCount) partitions. Use a topic with one partition."
    }

    // MARK: Reading

    /// Calls `then` once all records that were written before this call have been received.
    public func readToEnd(then: @escaping Completion) {
        guard !isClosed else { return then(.closed) }
        readerCount += 1
        readers[readerCount] = Reader(deadline: loop.now + Self.readTimeout, then: then)
        lookUpEnds(for: readerCount)
        checkReaders()
    }

    private func lookUpEnds(for id: Int) {
        guard readers[id] != nil else { return }
        admin.endOffsets(of: topic.name) { [self] result in
            switch result {
            case .success(let ends):
                readers[id]?.ends = ends
                assign(partitionCount: ends.count)
                checkReaders()
            case .failure(let error) where error.isTransient:
                readers[id]?.lastFailure = error
                loop.scheduleTimer(at: loop.now + Self.retryBackoff) { self.lookUpEnds(for: id) }
            case .failure(let error): readers.removeValue(forKey: id)?.then(error)
            }
        }
    }

    private func assign(partitionCount count: Int) {
        guard count > partitionCount else { return }
        partitionCount = count
        consumer.assign((0..<count).map { (TopicPartition(topic.name, Int32($0)), .current) })
    }

    private func receiveRecords() {
        while !isClosed {
            do throws(ClientError) {
                let chunks = try consumer.take()
                if chunks.isEmpty { break }
                try deliver(chunks)
            } catch {
                log.write(
                    .error, "internalTopicReadFailed", peer: topic.name.text, ["cause": error])
                break
            }
        }
        checkReaders()
    }

    /// Passes records on. If a batch is corrupt, the consumer is rewound, so that no record is skipped.
    private func deliver(_ chunks: [FetchedChunk]) throws(ClientError) {
        for (index, chunk) in chunks.enumerated() {
            var next = chunk.firstOffset
            do throws(ClientError) {
                try chunk.forEachRecord { record in
                    receive(record.key ?? .empty, record.value, record.offset)
                    next = record.offset + 1
                }
            } catch {
                let rest = chunks[(index + 1)...].map { ($0.partition, $0.firstOffset) }
                consumer.rewind(
                    from: Dictionary([(chunk.partition, next)] + rest) { first, _ in first })
                throw error
            }
        }
    }

    /// Completes the readers that have reached their offsets. A timer repeats the check, because the consumer reports
    /// no event when it finds the position of an empty partition.
    private func checkReaders() {
        for (id, reader) in readers.sorted(by: { $0.key < $1.key }) {
            let isDone = reader.ends?.allSatisfy {
                (consumer.position(of: $0.key) ?? Offset(0)) >= $0.value
            }
            guard isDone == true || loop.now >= reader.deadline else { continue }
            let timeout = ClientError.timedOut(
                operation: "reading \(topic.name)", limit: Self.readTimeout,
                cause: reader.lastFailure?.description)
            readers.removeValue(forKey: id)?.then(isDone == true ? nil : timeout)
        }
        guard !readers.isEmpty, !isCheckScheduled else { return }
        isCheckScheduled = true
        loop.scheduleTimer(at: loop.now + .milliseconds(50)) { [self] in
            isCheckScheduled = false
            receiveRecords()
        }
    }

    /// Closes the connections and fails the pending reads.
    public func close() {
        isClosed = true
        for driver in [admin, consumer] { driver.close() }
        for id in readers.keys.sorted() { readers.removeValue(forKey: id)?.then(.closed) }
    }
}

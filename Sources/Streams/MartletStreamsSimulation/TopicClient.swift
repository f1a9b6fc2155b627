internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports
internal import Records
internal import SimulatedIO
internal import Simulation
internal import StreamsCore
internal import StreamsRuntime
internal import Wire
internal import WireMessages

/// The client with which a simulation creates its topics, produces the input and reads the output. Its host has no
/// faults. The methods that return a result advance virtual time.
final class TopicClient: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    private static let timeout = Duration.seconds(60)

    private let time: VirtualTime
    private let host: SimulatedClientHost
    private let groupID: String
    private lazy var cluster = ClusterClient(
        host.configuration, groupID: groupID, runtime: host.runtime)
    private lazy var producer = makeProducer()
    private var pendingRecords = 0
    /// The first error from producing the input.
    private(set) var failure: ClientError?
    /// The latest error from fetching metadata or offsets.
    private(set) var lastRequestError: ClientError?

    init(_ cluster: SimulatedCluster, groupID: String) {
        time = cluster.time
        host = cluster.makeClient()
        self.groupID = groupID
    }

    /// Runs `start` on the client's loop, and advances time until it has called its completion.
    private func wait<Value>(
        _ start: @escaping (@escaping (Result<Value, ClientError>) -> Void) -> Void
    )
        throws(ClientError) -> Value
    {
        var result: Result<Value, ClientError>?
        LoopBound({ start { result = $0 } }, on: host.runtime.loop).post { $0() }
        _ = time.advance(atMost: Self.timeout) { result != nil }
        guard let result else {
            throw .timedOut(operation: "a request", limit: Self.timeout, cause: nil)
        }
        return try result.get()
    }

    /// Runs a request like `wait`, but saves an error and returns nil. The caller polls until its own deadline.
    private func attempt<Value>(
        _ start: @escaping (@escaping (Result<Value, ClientError>) -> Void) -> Void
    ) -> Value? {
        do {
            return try wait(start)
        } catch {
            lastRequestError = error
            return nil
        }
    }

    func createTopics(_ names: [String], partitions: Int32) throws(ClientError) {
        var request = CreateTopicsRequest()
        request.timeoutMs = 10_000
        request.topics = names.map { name in
            var topic = CreateTopicsRequest.CreatableTopic()
            (topic.name, topic.numPartitions, topic.replicationFactor) = (
                Identifier(name), partitions, 3
            )
            return topic
        }
        let reply = try wait { [self] in producer.call(OutgoingRequest(request), to: .any, then: $0)
        }
        var reader = ByteReader(reply.body)
        let response: CreateTopicsResponse
        do {
            response = try CreateTopicsResponse(from: &reader, version: reply.version)
        } catch {
            throw .malformedResponse(api: "CreateTopics", error)
        }
        if let topic = response.topics.first(where: { $0.errorCode != .none }) {
            throw .rejected(topic.errorCode, message: topic.errorMessage)
        }
    }

    // MARK: Input

    private func makeProducer() -> ClientDriver {
        var configuration = ProducerConfiguration()
        configuration.bufferBytes = 1 << 40
        let driver = ClientDriver(
            host.configuration, producer: configuration, runtime: host.runtime)
        driver.onDelivery = { [unowned self] report in
            pendingRecords -= report.tokens.count
            if case .failed(let error) = report.outcome { failure = failure ?? error }
        }
        return driver
    }

    func produce(_ records: [ProducerRecord]) {
        pendingRecords += records.count
        host.runtime.loop.post { [self] in
            do throws(ClientError) {
                for record in records { _ = try producer.send(record, token: 0) }
            } catch {
                failure = failure ?? error
            }
        }
    }

    var isFlushed: Bool { pendingRecords == 0 }

    // MARK: Output

    /// Returns the high watermarks of all partitions of the topics, or nil if some are not available.
    func endOffsets(of topics: [String]) -> [TopicPartition: Int64]? {
        guard let leaders = attempt({ [self] in cluster.fetchLeaders(of: topics, then: $0) }),
            leaders.count == Set(topics).count
        else { return nil }
        let partitions = leaders.flatMap { topic, leaders in
            leaders.indices.map { TopicPartition(Identifier(topic), Int32($0)) }
        }
        let ends = attempt { [self] in cluster.fetchEndOffsets(of: partitions, then: $0) }
        return ends?.count == partitions.count ? ends : nil
    }

    /// Returns true if the group has committed the end of every partition of the topics.
    func isConsumed(_ topics: [String]) -> Bool {
        guard let before = endOffsets(of: topics),
            let committed = attempt({ [self] in
                cluster.fetchCommittedOffsets(of: before.keys.sorted(), then: $0)
            })
        else { return false }
        // A commit can add records to a repartition topic, so the end offsets must not have changed since.
        return before.allSatisfy { committed[$0]?.offset.rawValue ?? 0 == $1 }
            && endOffsets(of: topics) == before
    }

    /// Reads the committed records below `ends`, and returns them by topic.
    func read(upTo ends: [TopicPartition: Int64]) throws -> [String: [InputRecord]] {
        var chunks: [FetchedChunk] = []
        try wait { [host] (done: @escaping (Result<Void, ClientError>) -> Void) in
            var configuration = ConsumerConfiguration()
            configuration.isolationLevel = .readCommitted
            let driver = ClientDriver(
                host.configuration, consumer: configuration, runtime: host.runtime)
            driver.assign(ends.keys.sorted().map { ($0, .reset(.earliest)) })
            func poll() {
                do throws(ClientError) {
                    chunks += try driver.take()
                } catch {
                    return done(.failure(error))
                }
                if ends.allSatisfy({ driver.position(of: $0)?.rawValue ?? -1 >= $1 }) {
                    return done(.success(()))
                }
                host.runtime.loop.scheduleTimer(at: host.runtime.loop.now + .milliseconds(20), poll)
            }
            poll()
        }
        var records: [String: [InputRecord]] = [:]
        for partition in ends.keys.sorted() {
            var topic = records.removeValue(forKey: partition.topic.text) ?? []
            for chunk in chunks where chunk.partition == partition {
                for batch in chunk.batches { _ = try chunk.decode(batch, into: &topic) }
            }
            records[partition.topic.text] = topic
        }
        return records
    }
}

internal import ClientRuntime
internal import Model
internal import Ports
internal import Records
internal import SimulatedIO
internal import Simulation
internal import StreamsCore
internal import StreamsRuntime

/// The client with which a simulation creates its topics, produces the input and reads the output. The simulation
/// injects no faults into this client's host. Methods that return a result advance virtual time while they wait.
final class TopicClient: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    private static let timeout = Duration.seconds(60)

    private let time: VirtualTime
    private let host: SimulatedClientHost
    private let groupID: String
    private lazy var cluster = LoopAdmin.forStreams(host.configuration, runtime: host.runtime)
    private lazy var producer = LoopProducer(host.configuration, runtime: host.runtime)
    private var pendingRecords = 0
    /// The first error that occurred while the client produced the input records.
    private(set) var failure: ClientError?
    /// The latest error that occurred while the client fetched metadata or offsets.
    private(set) var lastRequestError: ClientError?

    init(_ cluster: SimulatedCluster, groupID: String) {
        time = cluster.time
        host = cluster.makeClient()
        self.groupID = groupID
    }

    /// Runs `start` on the client's event loop, and advances virtual time until `start` calls its completion handler.
    private func waitForCompletion<Value>(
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

    /// Runs a request as `waitForCompletion` does. If the request fails, this method saves the error in
    /// `lastRequestError` and returns nil, so that the caller can retry until its own deadline.
    private func attemptRequest<Value>(
        _ start: @escaping (@escaping (Result<Value, ClientError>) -> Void) -> Void
    ) -> Value? {
        do {
            return try waitForCompletion(start)
        } catch {
            lastRequestError = error
            return nil
        }
    }

    func createTopics(_ names: [String], partitions: Int32) throws(ClientError) {
        for name in names {
            let topic = NewTopic(
                name: Identifier(name), partitionCount: partitions, replicationFactor: 3)
            _ = try waitForCompletion { [self] in cluster.createTopic(topic, then: $0) }
        }
    }

    // MARK: Input

    func produce(_ records: [ProducerRecord]) {
        pendingRecords += records.count
        host.runtime.loop.post { [self] in
            producer.send(records) { [self] error in
                (pendingRecords, failure) = (pendingRecords - records.count, failure ?? error)
            }
        }
    }

    var isFlushed: Bool { pendingRecords == 0 }

    // MARK: Output

    /// Returns the high watermarks of all partitions of the topics, or nil if some are not available.
    func endOffsets(of topics: [String]) -> [TopicPartition: Int64]? {
        guard let found = attemptRequest({ [self] in cluster.fetchTopics(topics, then: $0) }),
            found.count == Set(topics).count
        else { return nil }
        let partitions = found.values.flatMap { topic in
            topic.partitions.map { TopicPartition(topic.name, $0.partition) }
        }
        let ends = attemptRequest { [self] in cluster.fetchEndOffsets(of: partitions, then: $0) }
        return ends?.count == partitions.count ? ends : nil
    }

    /// Returns true if the group's committed offset equals the end offset in every partition of `topics`.
    func isConsumed(_ topics: [String]) -> Bool {
        guard let before = endOffsets(of: topics),
            let committed = attemptRequest({ [self] in
                cluster.committedOffsets(
                    of: Identifier(groupID), partitions: before.keys.sorted(), requireStable: true,
                    then: $0)
            })
        else { return false }
        // A commit can add records to a repartition topic, so check that the end offsets are still the same.
        return before.allSatisfy { committed[$0]?.offset.rawValue ?? 0 == $1 }
            && endOffsets(of: topics) == before
    }

    /// Reads the committed records below `ends`, and returns them by topic.
    func read(upTo ends: [TopicPartition: Int64]) throws -> [String: [InputRecord]] {
        var chunks: [FetchedChunk] = []
        try waitForCompletion { [host] (done: @escaping (Result<Void, ClientError>) -> Void) in
            var configuration = ConsumerConfiguration()
            configuration.isolationLevel = .readCommitted
            let consumer = host.makeConsumer(configuration)
            consumer.assign(ends.keys.sorted().map { ($0, .reset(.earliest)) })
            func poll() {
                do throws(ClientError) {
                    chunks += try consumer.take()
                } catch {
                    return done(.failure(error))
                }
                if ends.allSatisfy({ consumer.position(of: $0)?.rawValue ?? -1 >= $1 }) {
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

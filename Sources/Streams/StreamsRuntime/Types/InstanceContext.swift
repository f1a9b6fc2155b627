package import ClientRuntime
internal import Model
package import Ports
package import StreamsCore
private import Synchronization

/// The validated settings of an instance.
package struct InstanceSettings: Sendable {
    package typealias Logger = @Sendable (StreamsLogLevel, String) -> Void

    package var processing: ProcessingOptions
    package var runtime: RuntimeOptions
    package var client: ClientConfiguration
    package var producer = ProducerConfiguration()
    package var consumer = ConsumerConfiguration()
    package var log: Logger

    /// Creates settings with the client defaults of a streams application.
    package init(
        processing: ProcessingOptions, runtime: RuntimeOptions, client: ClientConfiguration,
        log: @escaping Logger
    ) {
        self.processing = processing
        self.runtime = runtime
        self.client = client
        self.log = log
        producer.linger = .milliseconds(100)
        producer.batchBytes = 64 << 10
        producer.transactionTimeout = .seconds(10)
        consumer.maxBytes = 8 << 20
        consumer.maxWait = .milliseconds(100)
    }

    package func validate() throws(ApplicationError) {
        func require(_ condition: Bool, _ message: String) throws(ApplicationError) {
            if !condition { throw ApplicationError(.invalidConfiguration, message) }
        }
        let isLegal = applicationID.allSatisfy {
            $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0))
        }
        try require(
            isLegal && (1...200).contains(applicationID.count)
                && !applicationID.allSatisfy { $0 == "." },
            "application.id must have 1 to 200 ASCII letters, digits, periods, underscores or hyphens."
        )
        try require(
            (1...RuntimeOptions.threadsMax).contains(runtime.threadCount),
            "num.stream.threads must be from 1 to \(RuntimeOptions.threadsMax).")
        let sizes = [
            runtime.cacheBytes, runtime.inputBufferBytes, runtime.uncommittedBytes,
            runtime.storeMemoryBytes,
        ]
        try require(sizes.allSatisfy { $0 >= 0 }, "Memory limits must not be negative.")
        try require(
            runtime.effectiveCommitInterval >= .zero, "commit.interval.ms must not be negative.")
        try require(
            runtime.maxPollInterval >= .seconds(1), "max.poll.interval.ms must be at least 1000.")
        guard isExactlyOnce else { return }
        try require(
            producer.usesSequenceNumbers,
            "Exactly-once processing requires acks=all and idempotence.")
        try require(
            runtime.effectiveCommitInterval < producer.transactionTimeout,
            "commit.interval.ms must be less than transaction.timeout.ms for exactly-once processing."
        )
    }

    var applicationID: String { processing.applicationID }
    var isExactlyOnce: Bool { runtime.guarantee == .exactlyOnce }

    /// The settings of the input and changelog consumers, which report invalid offsets instead of resetting them.
    var readerConfiguration: ConsumerConfiguration {
        var reader = consumer
        reader.group = nil
        reader.offsetReset = .none
        reader.allowsAutoTopicCreation = false
        if isExactlyOnce { reader.isolationLevel = .readCommitted }
        return reader
    }

    /// Returns the client settings with a client ID that names the thread and the client's role.
    func client(_ role: String) -> ClientConfiguration {
        var named = client
        named.clientID = Identifier("\(client.clientID)-\(role)")
        return named
    }
}

/// The event loops, file system and store backends of an instance. The simulator supplies simulated versions.
package struct InstanceEnvironment: Sendable {
    /// The event loop for heartbeats and for the instance's life cycle. This event loop never runs processors.
    package let control: ClientRuntime
    /// Returns the event loop of the processing thread with this index. The loop must outlive the instance.
    package let processingLoop: @Sendable (_ index: Int) throws -> ClientRuntime
    package let fileSystem: any FileSystem
    /// The factory for persistent backends, or nil to keep all stores in memory.
    package let backends: (any StateBackendFactory)?
    package let hostName: String

    package init(
        control: ClientRuntime, processingLoop: @escaping @Sendable (Int) throws -> ClientRuntime,
        fileSystem: any FileSystem, backends: (any StateBackendFactory)?, hostName: String
    ) {
        self.control = control
        self.processingLoop = processingLoop
        self.fileSystem = fileSystem
        self.backends = backends
        self.hostName = hostName
    }
}

/// The state of an instance that any thread may read.
package final class InstanceStatus: Sendable {
    package struct Values: Sendable {
        package var metrics: StreamsMetrics
        package var hosts: [HostAssignment] = []
        /// The input topics by sub-topology, with patterns resolved.
        package var inputTopics: [Int: [String]] = [:]
        package var partitionCounts: [String: Int] = [:]
        /// The index of the thread that has opened each task's state.
        var stateOwners: [StreamTaskID: Int] = [:]
        /// The tasks whose state another thread is waiting for.
        var requestedStates: Set<StreamTaskID> = []
    }

    private let values: Mutex<Values>

    package init(applicationID: String) {
        values = Mutex(Values(metrics: StreamsMetrics(applicationID: applicationID)))
    }

    package var current: Values { values.withLock { $0 } }

    /// Returns the metrics with the current statistics of `backends`.
    package func metrics(backends: (any StateBackendFactory)?) -> StreamsMetrics {
        var metrics = current.metrics
        metrics.backendStatistics = backends?.statistics ?? [:]
        return metrics
    }

    func update<Output: Sendable>(_ change: (inout Values) -> Output) -> Output {
        values.withLock { change(&$0) }
    }
}

/// The immutable data that all threads of a running instance share.
struct InstanceContext: Sendable {
    let plan: TopologyPlan
    /// The sorted input topics by sub-topology, with patterns resolved.
    let inputTopics: [Int: [String]]
    let settings: InstanceSettings
    let environment: InstanceEnvironment
    let status: InstanceStatus
    let directory: String
    let processID: String

    /// Returns the member ID of a thread. The ID is the same after a restart, so that the thread regains its tasks
    /// without waiting for the session timeout. The host name separates instances whose state directories were copied.
    func memberID(ofThread index: Int) -> Identifier {
        Identifier("\(environment.hostName)-\(processID)-\(index)")
    }
}

/// A logger that writes at most one warning per subject in each interval.
final class ThrottledLog {
    private static let interval = Duration.seconds(10)

    private let prefix: String
    private let output: InstanceSettings.Logger
    private let loop: any EventLoop
    private var subjects: [String: (next: Instant, suppressed: Int)] = [:]

    init(prefix: String, output: @escaping InstanceSettings.Logger, loop: any EventLoop) {
        self.prefix = prefix
        self.output = output
        self.loop = loop
    }

    func write(_ level: StreamsLogLevel, _ message: String) {
        output(level, "\(prefix): \(message)")
    }

    /// Writes a warning unless it is throttled. Use few distinct subjects, because the log keeps state for each.
    func warn(about subject: String, _ message: @autoclosure () -> String) {
        let entry = subjects[subject] ?? (.zero, 0)
        guard loop.now >= entry.next else {
            subjects[subject] = (entry.next, entry.suppressed + 1)
            return
        }
        subjects[subject] = (loop.now + Self.interval, 0)
        let note =
            entry.suppressed > 0 ? " (\(entry.suppressed) similar messages were omitted.)" : ""
        write(.warning, message() + note)
    }
}

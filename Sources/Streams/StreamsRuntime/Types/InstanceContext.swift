package import ClientRuntime
internal import Model
package import Observability
package import Ports
package import StreamsCore
private import Synchronization

/// The kinds of client that an instance uses. Each kind has its own settings.
package enum ClientRole: String, CaseIterable, Sendable {
    /// The consumer of the input topics, and the client that sends the group's heartbeats.
    case mainConsumer = "consumer"
    /// The consumer of the changelogs of active and standby tasks.
    case restoreConsumer = "restore-consumer"
    /// The consumer of the topics of global stores.
    case globalConsumer = "global-consumer"
    case producer
    /// The client that looks up topics and offsets, commits offsets without a transaction and deletes records.
    case admin
}

/// The validated settings of an instance.
package struct InstanceSettings: Sendable {
    package typealias Logger = @Sendable (KafkaLogEvent) -> Void

    package var processing: ProcessingOptions
    package var runtime: RuntimeOptions
    /// The connection settings of the main consumer, and of the roles that `clients` omits.
    package var client: ClientConfiguration
    package var clients: [ClientRole: ClientConfiguration] = [:]
    package var producer = ProducerConfiguration()
    /// The settings of the main consumer, and of the roles that `consumers` omits.
    package var consumer = ConsumerConfiguration()
    package var consumers: [ClientRole: ConsumerConfiguration] = [:]
    package var log: Logger
    /// The description that the members send when the coordinator requests it, or nil to send nothing (KIP-1331).
    package var topologyDescription: TopologyDescription?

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

    /// Returns the settings of a consumer, which reports invalid offsets instead of resetting them.
    package func consumer(_ role: ClientRole) -> ConsumerConfiguration {
        var reader = consumers[role] ?? consumer
        reader.group = nil
        reader.offsetReset = .none
        reader.allowsAutoTopicCreation = false
        if isExactlyOnce { reader.isolationLevel = .readCommitted }
        return reader
    }

    /// Returns the connection settings of a role.
    package func client(_ role: ClientRole) -> ClientConfiguration { clients[role] ?? client }

    /// Returns the connection settings of a thread's client, with a client ID that names the thread and the role.
    func client(_ role: ClientRole, thread: Int) -> ClientConfiguration {
        client(role, suffix: "\(thread)-\(role.rawValue)")
    }

    /// Returns the connection settings of a role, with a client ID that ends in `suffix`.
    func client(_ role: ClientRole, suffix: String) -> ClientConfiguration {
        var named = client(role)
        named.clientID = Identifier("\(named.clientID)-\(suffix)")
        return named
    }
}

/// The event loops, file system and store backends of an instance. The simulator supplies simulated versions.
package struct InstanceEnvironment: Sendable {
    /// A function that starts an operation on another thread, and returns a function that cancels the operation.
    package typealias OperationStarter =
        @Sendable (
            _ operation: @escaping AsyncCall.Operation,
            _ then: @escaping @Sendable (AsyncCall.Outcome) -> Void
        ) -> @Sendable () -> Void

    /// The event loop for heartbeats and for the instance's life cycle. This event loop never runs processors.
    package let control: ClientRuntime
    /// Returns the event loop of the processing thread with this index. The loop must outlive the instance.
    package let processingLoop: @Sendable (_ index: Int) throws -> ClientRuntime
    /// Returns the event loop of the state updater of the processing thread with this index. The loop must outlive the
    /// instance.
    package let stateUpdaterLoop: @Sendable (_ index: Int) throws -> ClientRuntime
    package let fileSystem: any FileSystem
    /// The factory for persistent backends, or nil to keep all stores in memory.
    package let backends: (any StateBackendFactory)?
    package let hostName: String
    /// Runs one iteration of the calling processing thread's event loop, and waits at most the given time for an event.
    /// The function is nil in the simulator, whose only thread must never wait.
    package var runNestedIteration: (@Sendable (Duration) -> Void)?
    /// The function that starts the calls of asynchronous processors. The function is nil in the simulator.
    package var startOperation: OperationStarter?

    package init(
        control: ClientRuntime, processingLoop: @escaping @Sendable (Int) throws -> ClientRuntime,
        stateUpdaterLoop: @escaping @Sendable (Int) throws -> ClientRuntime,
        fileSystem: any FileSystem, backends: (any StateBackendFactory)?, hostName: String
    ) {
        self.control = control
        self.processingLoop = processingLoop
        self.stateUpdaterLoop = stateUpdaterLoop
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
    /// The sorted input topics by sub-topology that the members send to the group coordinator.
    let declaredTopics: [Int: [String]]
    let settings: InstanceSettings
    let environment: InstanceEnvironment
    let status: InstanceStatus
    let directory: String
    let processID: String

    /// The sorted input topics by sub-topology, including the topics that have matched a pattern since the start.
    var inputTopics: [Int: [String]] { status.update { $0.inputTopics } }

    /// Returns the member ID of a thread. The ID is the same after a restart, so that the thread regains its tasks
    /// without waiting for the session timeout. The host name separates instances whose state directories were copied.
    func memberID(ofThread index: Int) -> Identifier {
        Identifier("\(environment.hostName)-\(processID)-\(index)")
    }
}

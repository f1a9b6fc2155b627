internal import Bytes
internal import ClientRuntime
package import ConnectAPI
internal import ConnectCore
package import ConnectVerification
internal import Platform
internal import Telemetry
internal import TextFormats

/// A standalone worker inside another program. It opens no listener and stores no connector settings, so neither other
/// users nor its files reveal a password. All methods block.
package final class EmbeddedWorker {
    /// The state of a connector with one task.
    package struct Report {
        /// The error that has ended the task or the connector, until the worker has restarted it successfully.
        package var failure: String?
        /// The error of a call that the task repeats.
        package var retryCause: String?
        package var progress: TaskProgress?
        /// The warnings, except for those about the states of single tables.
        package var warnings: [String] = []
        /// All tables of a sink.
        package var tables: [SinkTableStatus] = []
        /// The number of offsets in each partition that a sink has not received yet.
        package var unreadOffsets: [SinkPartition: Int64] = [:]
    }

    let running: RunningWorker
    private let interruption: Interruption

    private var worker: Worker { running.api.worker }

    /// Starts the worker, and waits until it has reached the cluster.
    ///
    /// - Parameter log: Receives each line of the worker's log, on any thread.
    package init(
        properties: [String: String], plugins: [Plugin], interruption: Interruption,
        log: @escaping @Sendable (String) -> Void
    ) throws {
        self.interruption = interruption
        running = try RunningWorker(
            WorkerProperties(properties, isDistributed: false),
            herder: HerderConfiguration(workerID: "embedded", cluster: nil),
            plugins: PluginRegistry(plugins),
            logging: Logging(clock: { SystemClock.wall() }, sink: log))
        _ = try running.start(interruption)
    }

    /// Validates and starts a connector.
    package func add(_ settings: [String: String]) throws {
        _ = try running.api.createConnector(
            JSONValue(fields: [
                "name": settings["name"].map(JSONValue.string),
                "config": JSONValue(settings: settings),
            ]))
    }

    /// Stops the connectors, whose tasks commit their offsets.
    package func stop() { running.stop() }

    package func report(of connector: String) throws(ConnectError) -> Report {
        let (task, statuses) = (Job(connector, task: 0), try running.api.herderSnapshot().statuses)
        var report = Report()
        // A trace starts with the name of a Java exception class.
        report.failure = (statuses.jobs[task]?.trace ?? statuses.jobs[Job(connector)]?.trace).map {
            trace in
            trace.firstRange(of: "Exception: ").map { String(trace[$0.upperBound...]) } ?? trace
        }
        guard let metrics = worker.metrics.snapshot[task] else { return report }
        report.warnings = metrics.otherWarnings
        report.tables = metrics.sinkTables.tables(atMost: .max)
        report.unreadOffsets = metrics.sinkTables.unreadOffsets
        report.retryCause =
            metrics.callRetryCause ?? report.tables.lazy.compactMap(\.commitFailure?.cause).first
        report.progress = metrics.activity.progress
        return report
    }

    /// Returns the state that a capture task shares with other threads, or nil while the task does not run.
    package func checks(of connector: String) -> TableChecks? {
        worker.verifiedTasks[connector]?.checks
    }

    /// Returns the offsets that the worker has stored for a source connector.
    package func offsets(of connector: String) -> [SourcePartition: SourceOffset] {
        worker.offsets.lastKnownOffsets(of: connector)
    }

    /// Reads a connector's offsets from the file of a worker, which may be running. A missing file has no offsets.
    package static func offsets(of connector: String, inFile path: String) throws(ConnectError)
        -> [SourcePartition: SourceOffset]
    {
        var table = OffsetTable()
        for entry in try OffsetStore.entries(in: DurableFile(path: path, role: "offsets file")) {
            _ = table.apply(entry)
        }
        return table.offsets(of: connector)
    }
}

import Bytes
import MartletStreams
import MartletStreamsTesting
import Platform

/// The application that the process tests of MartletStreams run.
///
///     StreamsScenarios SCENARIO [PROPERTY=VALUE]...
///
/// `Scenario.all` lists the scenarios. Properties that start with `test.` go to the scenario. The program prints one
/// line per event, and responds to each `Command` on standard input with `response ok` or `response error`.
/// SIGTERM shuts it down. The exit status is 1 after a failure. With `test.driver=true`, it passes the records on
/// standard input to the test driver instead.
@main
enum StreamsScenarios {
    static func main() async {
        do {
            try await run(Array(CommandLine.arguments.dropFirst()))
        } catch {
            emit("failed \(error)")
            HostProcess.exit(1)
        }
    }

    private static func run(_ arguments: [String]) async throws {
        guard let makeTopology = arguments.first.flatMap({ Scenario.all[$0] }) else {
            throw ScenarioError("The first argument must be one of \(Scenario.all.keys.sorted()).")
        }
        var properties: [String: String] = [:]
        for argument in arguments.dropFirst() {
            let parts = argument.split(
                separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            properties[String(parts[0])] = parts.dropFirst().joined()
        }
        if properties["test.driver"] == "true" {
            return try runInTestDriver(makeTopology(properties), properties)
        }
        var configuration = try StreamsConfiguration(
            properties: properties.filter { !$0.key.hasPrefix("test.") })
        configuration.kafka.logger = OutputLogger()
        if properties["test.metrics"] == "true" {
            configuration.kafka.metrics = OutputRecorder()
            configuration.kafka.metricsInterval = .milliseconds(200)
        }
        configuration.runtime.onEvent = { [isVerbose = properties["test.events"] == "true"] event in
            report(event)
            if isVerbose { reportProgress(event) }
            UpdaterGate.pass(event)
        }
        UpdaterGate.setClosed(properties["test.hold.updater"] == "true")
        let responses: [String: UncaughtErrorResponse] = [
            "replace": .replaceThread, "application": .stopApplication,
        ]
        let response = responses[properties["test.uncaught"] ?? ""] ?? .stopInstance
        configuration.runtime.uncaughtErrorHandler = { _ in response }
        if properties["test.production.handler"] == "resume" {
            configuration.processing.productionErrorHandler = .resume
        }
        let application = try StreamsApplication(
            makeTopology(properties), configuration: configuration)
        if properties["test.clean"] == "true" { try application.cleanUp() }
        try application.shutDownOnSignals()
        let running = Task.detached { try await application.run() }
        try Command.serve(application, cancel: running.cancel)
        try await running.value
    }

    /// Reads lines of the form `TOPIC TIMESTAMP KEY [VALUE]`, and prints the final rows of the output.
    private static func runInTestDriver(_ topology: Topology, _ properties: Scenario.Properties)
        throws
    {
        let driver = try TopologyTestDriver(topology)
        while let words = readLine()?.split(separator: " ").map(String.init) {
            try driver.input(words[0], key: .string, value: .string)
                .pipe(key: words[2], value: words.dropFirst(3).first, timestamp: Int64(words[1]))
        }
        let output = driver.output(Scenario.topic("out", properties), key: .string, value: .string)
        for (key, value) in try output.readTable() { emit("\(key) \(value)") }
    }

    private static func reportProgress(_ event: StreamsEvent) {
        switch event {
        case .stateChanged: break
        case .restoreStarted(let progress), .batchRestored(let progress),
            .restoreCompleted(let progress),
            .restoreSuspended(let progress), .standbyStarted(let progress),
            .standbyUpdated(let progress),
            .standbySuspended(let progress):
            let name = "\(event)".prefix { $0 != "(" }
            emit(
                "event \(name) \(progress.store) \(progress.restoredRecords) \(progress.lag ?? -1)")
        }
    }

    @Sendable private static func report(_ event: StreamsEvent) {
        switch event {
        case .stateChanged(_, let state): emit("state \(state)")
        case .restoreCompleted(let progress):
            emit("restored \(progress.task) \(progress.store) \(progress.restoredRecords)")
        case .standbyStarted(let progress): emit("standby \(progress.task) \(progress.store)")
        case .restoreStarted, .batchRestored, .restoreSuspended, .standbyUpdated, .standbySuspended:
            break
        }
    }
}

/// A logger that prints each event with its name and fields, except debug events.
private struct OutputLogger: KafkaLogger {
    func log(_ event: KafkaLogEvent) {
        if event.level > .debug { emit(event.description) }
    }
}

/// A metrics recorder that prints the increments of counters, with the client ID if the metric has one.
private struct OutputRecorder: KafkaMetricsRecorder {
    func incrementCounter(_ metric: KafkaMetric, by amount: Double) {
        if amount > 0 {
            emit("counter \(metric.name) \(metric.labels["client_id"] ?? "-") \(amount)")
        }
    }

    func setGauge(_ metric: KafkaMetric, to value: Double) {}

    func removeGauge(_ metric: KafkaMetric) {}
}

struct ScenarioError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// Writes a line to standard output without buffering. The program ends if the test has closed the pipe.
func emit(_ line: String) {
    do {
        try StandardStreams.write(SharedBytes(utf8: line + "\n"))
    } catch {
        HostProcess.exit(2)
    }
}

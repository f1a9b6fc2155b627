internal import ClientRuntime
internal import Configuration
internal import Diagnostics
internal import Health
internal import Model
package import ToolKit

/// The `martlet doctor` tool, which checks a running cluster, or a node's configuration before startup, for common
/// problems. Each finding states the problem, the evidence and the remedy. For a cluster, the tool also lists what the
/// cluster lacks for production.
package enum DoctorCommand: Tool {
    package static let name = "doctor"
    package static let summary = "Diagnose problems in a cluster, or in a node before it starts."
    package static let scripts: [String] = []
    package static let helpExitCode = ExitCode.success
    package static let flags = [
        Flag.bootstrapServer, Flag.commandConfig,
        Flag(
            "config", .value("file"), "Check this local server.properties instead of a cluster.",
            letter: "c"),
        Flag("json", "Write one JSON object instead of text."),
        Flag.timeout,
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        var report: DoctorReport
        if let path = arguments.value("config") {
            try arguments.checkMutuallyExclusive("config", "bootstrap-server")
            try arguments.checkMutuallyExclusive("config", "command-config")
            report = try await NodeInspector(host: host, path: path).report()
        } else {
            let client = try host.probeConfiguration(arguments)
            let probe = ClusterProbe(client, runtime: try host.runtime(), topics: .none)
            let deadline = host.inspectionDeadline(client, arguments)
            let snapshot = try await host.inspectCluster(
                client, using: probe, arguments, until: deadline, readsTimestamps: true)
            await probe.close()
            report = DoctorReport(
                findings: HealthReport(snapshot.healthData).findings,
                examined: [
                    ("brokers", snapshot.cluster.nodes.count), ("topics", snapshot.topics.count),
                    ("partitions", snapshot.partitions.count),
                ])
            report.metadataSummary = snapshot.metadataSummary
            report.metadataAgeMs = snapshot.metadataAge?.inMilliseconds
            // Skip the production checklist during an outage, because it would only delay the report and distract from
            // the errors.
            if HealthVerdict(report.findings) != .unavailable {
                let inspector = ProductionInspector(client: client, runtime: try host.runtime())
                let observed = await inspector.inspect(snapshot, until: deadline)
                report.productionGaps = ProductionChecklist(snapshot.healthData, observed).gaps
            }
        }
        for line in arguments.has("json") ? [report.json] : report.lines { host.output.line(line) }
        return report.exitCode
    }
}

internal import AdminTools
internal import BackupTools
internal import ClientRuntime
internal import Model
internal import Platform
internal import Ports
package import ToolKit

/// `martlet up`: runs a cluster on this machine for trying out failover. Each node is one process that is both broker
/// and controller.
///
/// Node n (counted from 1) has the client port `base-port` + n - 1. Its controller port is the client port plus 1000,
/// and its metrics port is the client port plus 552 (9644 for 9092). Its files are in `DIR/node-n`. A second start with
/// the same directory continues the same cluster.
///
/// The command prints every change of controller and of partition leader. The user kills and restarts nodes with a key
/// press, or with `--kill` and `--start`. Nodes never restart automatically, and they exit with this process.
///
/// `--fixture` runs a temporary cluster for a test (`docs/test-fixtures.md`). `--sites 2` runs a second cluster that
/// mirrors the first cluster.
package enum UpCommand: Tool {
    package static let name = "up"
    package static let summary =
        "Run a local cluster: kill and restart its nodes, and watch the failover."
    package static let scripts: [String] = []
    package static let handlesInterrupts = true
    package static let helpExitCode: Int32 = ExitCode.success
    package static let flags = [
        Flag("nodes", .value("number"), "The number of nodes, 1 to 9. Default: 3."),
        Flag(
            "sites", .value("number"),
            "With 2, run the sites a and b, each with --nodes nodes. Site b mirrors site a. --kill, "
                + "--start, --freeze and --resume then also accept a site. Default: 1."),
        Flag("base-port", .value("port"), "The first node's client port. Default: 9092."),
        Flag("dir", .value("directory"), "The data directory. Default: ./martlet-data."),
        Flag(
            "fixture",
            "Run a cluster for a test, on free ports and in a temporary directory, until the parent "
                + "process exits. Print one line of JSON when the cluster is ready."),
        Flag("override", .values("property=value"), "Override a setting on every node."),
        Flag(
            "sasl",
            "Require clients to log in with PLAIN or SCRAM, as the user app with a generated password."
        ),
        Flag("tls", "Require clients to use TLS, with a generated certificate authority."),
        Flag(
            "apply", .values("path"),
            "Apply these KafkaTopic and KafkaUser files when the cluster has started."),
        Flag("tiered", "Enable tiered storage, with the directory remote-storage in --dir."),
        Flag("kill", .value("node"), "Kill a node of the cluster that runs in --dir (SIGKILL)."),
        Flag("start", .value("node"), "Restart a stopped node of the cluster that runs in --dir."),
        Flag(
            "freeze", .value("node"), "Freeze a node of the cluster that runs in --dir (SIGSTOP)."),
        Flag("resume", .value("node"), "Resume a frozen node of the cluster that runs in --dir."),
        Flag("restore", .value("url"), "Create the cluster from this backup."),
        BackupAccess.timeFlag.restricted(to: "--restore"),
        BackupAccess.keyFlag.restricted(to: "--restore"),
        BackupAccess.acceptLossFlag.restricted(to: "--restore"),
    ]

    /// The environment variable through which `martlet up` passes its own process ID to the nodes that it starts.
    package static let supervisorVariable = "MARTLET_UP_PID"

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let count = Int(try arguments.number("nodes", in: 1...9) ?? 3)
        let siteCount = Int(try arguments.number("sites", in: 1...2) ?? 1)
        for other in ["fixture", "tiered", "restore", "sasl", "tls"] where siteCount > 1 {
            try arguments.checkMutuallyExclusive("sites", other)
        }
        for other in ["sasl", "tls"] { try arguments.checkMutuallyExclusive("restore", other) }
        guard count * siteCount <= LocalClusterLayout.nodeIDMax else {
            throw .usage(
                "With two sites, --nodes can be at most \(LocalClusterLayout.nodeIDMax / 2).")
        }
        let basePort = try arguments.number("base-port", in: 1...64_000) ?? 9092
        let requests = NodeControlRequest.allCases.map(\.rawValue)
        for (index, request) in requests.enumerated() {
            for other in requests[..<index] { try arguments.checkMutuallyExclusive(other, request) }
        }
        for request in requests { try arguments.checkMutuallyExclusive("apply", request) }
        if arguments.has("fixture") {
            for other in ["dir", "base-port"] + requests {
                try arguments.checkMutuallyExclusive("fixture", other)
            }
            return try await runFixture(nodeCount: count, arguments, on: host)
        }
        let directory = try absolutePath(arguments.value("dir") ?? "martlet-data")
        for request in NodeControlRequest.allCases where arguments.has(request.rawValue) {
            let ids = try nodeIDs(for: request, arguments, in: directory, on: host)
            try await request.submit(nodes: ids, in: directory, on: host)
            return ExitCode.success
        }
        var plan = LocalClusterLayout(
            nodeCount: count, siteCount: siteCount, basePort: UInt16(basePort), directory: directory
        )
        plan.security = securityProtocol(arguments)
        try plan.checkMarkerFile(host)
        try checkNoNodeIsRunning(plan, arguments, on: host)
        let runtime = try host.runtime()
        let ports = PortReservations(runtime)
        defer { ports.release() }
        try ports.reservePorts(of: plan)
        return try await supervise(plan, arguments, runtime, on: host)
    }

    private static func securityProtocol(_ arguments: Arguments) -> SecurityProtocol {
        switch (arguments.has("sasl"), arguments.has("tls")) {
        case (false, false): .plaintext
        case (false, true): .ssl
        case (true, false): .saslPlaintext
        case (true, true): .saslSSL
        }
    }

    /// Returns the IDs of the nodes that a flag such as `--kill` selects. The flag's value is a node ID, or the name of
    /// a whole cluster (site).
    private static func nodeIDs(
        for request: NodeControlRequest, _ arguments: Arguments, in directory: String,
        on host: ToolContext
    ) throws(ToolFailure) -> [Int32] {
        let name = try arguments.required(request.rawValue)
        guard LocalClusterLayout.siteNames.contains(name) else {
            return try arguments.number(request.rawValue, in: 1...9).map { [Int32($0)] } ?? []
        }
        guard let nodes = LocalClusterLayout.stored(in: directory, on: host)?.nodes(ofSite: name)
        else {
            throw .failed(
                "There is no site \(name) in \(directory). Pass the --dir of the running "
                    + "`martlet up --sites 2`.")
        }
        return nodes.map(\.id)
    }

    /// Runs a cluster on free ports and in a temporary directory, and deletes the directory afterwards.
    private static func runFixture(
        nodeCount: Int, _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let runtime = try host.runtime()
        let ports = PortReservations(runtime)
        defer { ports.release() }
        let parent = HostProcess.environment["TMPDIR"].flatMap { $0.isEmpty ? nil : $0 } ?? "/tmp"
        let prefix = try absolutePath(parent + "/martlet-fixture-")
        let directory: String
        do { directory = try host.fileSystem.createTemporaryDirectory(prefix: prefix) } catch {
            throw .failed(
                "A directory cannot be created in \(parent): \(error.reason). Set TMPDIR to a "
                    + "writable directory.")
        }
        let outcome: Result<Int32, ToolFailure>
        do throws(ToolFailure) {
            var plan = try LocalClusterLayout(
                nodeCount: nodeCount, directory: directory, freePort: ports.reserveFreePort)
            plan.security = securityProtocol(arguments)
            outcome = .success(try await supervise(plan, arguments, runtime, on: host))
        } catch {
            outcome = .failure(error)
        }
        do { try host.fileSystem.removeTree(directory) } catch {
            host.output.error("\(directory) cannot be deleted: \(error.reason)")
            _ = try outcome.get()
            return ExitCode.failure
        }
        return try outcome.get()
    }

    /// Writes the cluster's files, starts its nodes, and returns the exit code when the cluster has stopped.
    private static func supervise(
        _ plan: LocalClusterLayout, _ arguments: Arguments, _ runtime: ClientRuntime,
        on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        // Read the parent's process ID before writing the cluster's files. If the parent exits in the meantime, this
        // process gets another parent, and a later read would return the wrong ID.
        let parent = HostProcess.parentID
        let program: String
        do { program = try HostProcess.executablePath() } catch {
            throw .failed("The executable is missing: \(error.reason)")
        }
        let resources =
            arguments.has("apply")
            ? try DeclaredResources(paths: arguments.values("apply"), on: host) : nil
        if let url = arguments.value("restore") {
            try await plan.restore(from: url, arguments, host, entropy: runtime.entropy)
        }
        try plan.prepare(host, entropy: runtime.entropy, now: SystemClock.wall())
        if arguments.has("tiered") { try plan.enableTieredStorage(host) }
        let overrides = arguments.values("override")
        let access = try LocalClusterAccess(plan, overrides: overrides, on: host)
        var supervisor = LocalClusterSupervisor(
            plan: plan, access: access, program: program, overrides: overrides, host: host,
            runtime: runtime, parent: parent)
        supervisor.resources = resources
        return await supervisor.run()
    }

    private static func absolutePath(_ path: String) throws(ToolFailure) -> String {
        let workingDirectory: String
        do { workingDirectory = try HostProcess.workingDirectory() } catch {
            throw .failed("The working directory is missing: \(error.reason)")
        }
        return try LocalClusterLayout.absolutePath(path, in: workingDirectory)
    }

    private static func checkNoNodeIsRunning(
        _ plan: LocalClusterLayout, _ arguments: Arguments, on host: ToolContext
    ) throws(ToolFailure) {
        let configurations = plan.nodes.map(\.configuration)
        let ids = ServerStopCommand.processIDs(configurations: configurations, on: host)
        guard !ids.isEmpty else { return }
        let remedy =
            arguments.has("restore")
            ? "To restore a copy beside them, choose another --dir and another --base-port."
            : "Stop their `martlet up`, or stop the nodes with: kill "
                + ids.map { String($0) }.joined(separator: " ")
        throw .failed("Nodes are already running in \(plan.directory). \(remedy)")
    }
}

internal import BackupTools
internal import ClientRuntime
internal import Model
internal import Platform
internal import Ports
package import ToolKit

/// `martlet up`: a cluster of combined nodes on this machine, one process each, for trying out failover.
///
/// Node n (from 1) listens for clients on `base-port` + n - 1, for the quorum 1000 above that, and for
/// metrics 552 above it (9644 for 9092). Its files are in `DIR/node-n`. A second start with the same directory
/// continues the same cluster. The command prints every change of controller and of partition leader. Nodes
/// are killed and restarted with a key, or with `--kill` and `--start`; they never restart automatically.
package enum UpCommand: Tool {
    package static let name = "up"
    package static let summary =
        "Run a local cluster: kill and restart its nodes, and watch the failover."
    package static let scripts: [String] = []
    package static let handlesInterrupts = true
    package static let helpExitCode: Int32 = ExitCode.success
    package static let flags = [
        Flag("nodes", .value("number"), "The number of nodes, 1 to 9. Default: 3."),
        Flag("base-port", .value("port"), "The first node's client port. Default: 9092."),
        Flag("dir", .value("directory"), "The data directory. Default: ./martlet-data."),
        Flag("tiered", "Enable tiered storage, with the directory remote-storage in --dir."),
        Flag("kill", .value("node"), "Kill a node of the cluster that runs in --dir (SIGKILL)."),
        Flag("start", .value("node"), "Restart a stopped node of the cluster that runs in --dir."),
        Flag("restore", .value("url"), "Create the cluster from this backup."),
        BackupAccess.timeFlag.restricted(to: "--restore"),
        BackupAccess.keyFlag.restricted(to: "--restore"),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let count = Int(try arguments.number("nodes", in: 1...9) ?? 3)
        let basePort = try arguments.number("base-port", in: 1...64_000) ?? 9092
        let program: String
        let workingDirectory: String
        do {
            program = try HostProcess.executablePath()
            workingDirectory = try HostProcess.workingDirectory()
        } catch {
            throw .failed("The executable or the working directory is missing: \(error.reason)")
        }
        let directory = try LocalClusterLayout.absolutePath(
            arguments.value("dir") ?? "martlet-data", in: workingDirectory)
        try arguments.checkMutuallyExclusive("kill", "start")
        for request in NodeControlRequest.allCases {
            guard let id = try arguments.number(request.rawValue, in: 1...9) else { continue }
            try await request.submit(node: Int32(id), in: directory, on: host)
            return ExitCode.success
        }
        let plan = LocalClusterLayout(
            nodeCount: count, basePort: UInt16(basePort), directory: directory)
        try plan.checkMarkerFile(host)
        if let stop = plan.stopCommand(host) {
            guard !arguments.has("restore") else {
                throw .failed(
                    "Nodes are already running in \(directory). To restore a copy beside them, choose "
                        + "another --dir and another --base-port.")
            }
            throw .failed(
                "Nodes are already running in \(directory). Stop their `martlet up`. If that "
                    + "process was killed, stop the nodes with: \(stop)")
        }
        let runtime = try host.runtime()
        try await checkPorts(plan, runtime)
        if let url = arguments.value("restore") {
            try await plan.restore(from: url, arguments, host, entropy: runtime.entropy)
        }
        try plan.prepare(host, entropy: runtime.entropy, now: SystemClock.wall())
        if arguments.has("tiered") { try plan.enableTieredStorage(host) }
        var supervisor = LocalClusterSupervisor(
            plan: plan, program: program, host: host, runtime: runtime)
        return try await supervisor.run()
    }

    // MARK: Ports

    /// Checks that every port is free, so that a conflict is reported before any file is written.
    private static func checkPorts(
        _ plan: LocalClusterLayout, _ runtime: ClientRuntime
    ) async throws(ToolFailure) {
        for node in plan.nodes {
            for (host, port) in [
                ("localhost", node.clientPort), ("localhost", node.controllerPort),
                ("127.0.0.1", node.httpPort),
            ] {
                do {
                    let listener = try runtime.transport.listen(
                        host: host, port: port, options: SocketOptions(framing: .none),
                        loops: [runtime.loop], accept: { _ in nil })
                    listener.close()
                } catch {
                    throw .failed(
                        "port \(port) for node \(node.id) cannot be used (\(error.reason)): stop the "
                            + "process that uses it, or choose another --base-port")
                }
            }
        }
    }
}

internal import Bytes
internal import Configuration
internal import Model
internal import Platform
internal import Ports
internal import TextFormats
package import ToolKit

/// The `kafka-server-stop` tool, which signals the nodes on this machine to shut down gracefully.
package enum ServerStopCommand: Tool {
    package static let name = "server-stop"
    package static let summary = "Stop nodes on this machine: all, by role or by id."
    package static let helpExitCode = ExitCode.success
    package static let flags = [
        Flag("process-role", .value("role"), "Only nodes with this role: broker or controller."),
        Flag("node-id", .value("id"), "Only the node with this id."),
    ]

    /// The maximum number of bytes to read from a process's command line.
    private static let commandBytesMax = 64 << 10

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        try arguments.checkMutuallyExclusive("process-role", "node-id")
        let role = arguments.value("process-role")
        guard role == nil || role == "broker" || role == "controller" else {
            throw .usage(
                "Argument \(role ?? "") of option process-role is neither broker nor controller")
        }
        let id = try arguments.number("node-id", in: 0...Int64(Int32.max))
        var stopped = 0
        for process in processes(on: host) {
            guard let file = configurationPath(process.commandLine) else { continue }
            if role != nil || id != nil {
                guard matches(process, file, role: role, id: id, host) else { continue }
            }
            do {
                try HostProcess.terminate(process.id)
                stopped += 1
            } catch {
                // The process may have just exited. Report the error and continue with the other nodes.
                host.output.error("process \(process.id): \(error.reason)")
            }
        }
        guard stopped > 0 else { throw .failed("No kafka server to stop") }
        return ExitCode.success
    }

    /// Returns the process IDs of the nodes whose command line contains one of these configuration files. The
    /// files identify the nodes, so the executable may have any name.
    static func processIDs(configurations: [String], on host: ToolContext) -> [Int32] {
        processes(on: host).compactMap { process -> Int32? in
            guard let (name, words) = ToolInvocation.parse(process.commandLine),
                name == ServerStartCommand.name,
                words.contains(where: { configurations.contains($0) })
            else { return nil }
            return process.id
        }
    }

    private struct RunningProcess {
        let id: Int32
        let commandLine: [String]
    }

    /// Lists the other processes on this machine from `/proc`. Processes whose command line is unreadable are omitted.
    private static func processes(on host: ToolContext) -> [RunningProcess] {
        let entries: [DirectoryEntry]
        do { entries = try host.fileSystem.list("/proc") } catch { return [] }
        return entries.compactMap { entry in
            guard let id = Int32(entry.name), id != HostProcess.id else { return nil }
            do {
                let file = try host.fileSystem.open("/proc/\(id)/cmdline", .read)
                defer { file.close() }
                let bytes = try file.read(at: 0, count: commandBytesMax)
                guard let text = bytes.utf8 else { return nil }
                return RunningProcess(
                    id: id, commandLine: text.split(separator: "\0").map(String.init))
            } catch {
                // The process has exited or belongs to another user.
                return nil
            }
        }.sorted { $0.id < $1.id }
    }

    /// Returns the `server.properties` path in a process's command line, or nil if the process is not a node.
    static func configurationPath(_ commandLine: [String]) -> String? {
        guard let (name, rest) = ToolInvocation.parse(commandLine), name == "server-start",
            let program = commandLine.first?.split(separator: "/").last,
            program == "martlet" || program.hasPrefix("kafka-server-start")
        else { return nil }
        return rest.first { !$0.hasPrefix("-") }
    }

    /// Returns true if the node's configuration file has the requested role or node ID. Returns false if the file
    /// cannot be read, for example because it was deleted or the process has exited.
    private static func matches(
        _ process: RunningProcess, _ file: String, role: String?, id: Int64?, _ host: ToolContext
    ) -> Bool {
        let path = file.hasPrefix("/") ? file : "/proc/\(process.id)/cwd/\(file)"
        let properties: Properties
        do { properties = try host.properties(ofFile: path) } catch {
            host.output.error("process \(process.id) was not stopped: \(path) cannot be read")
            return false
        }
        if let id {
            return (properties["node.id"] ?? properties["broker.id"]) == String(id)
        }
        let roles = (properties["process.roles"] ?? "").split(separator: ",")
        return roles.contains { $0.filter { !$0.isWhitespace } == role ?? "" }
    }
}

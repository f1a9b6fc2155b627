internal import ChildSupervision
internal import ClientSetup
internal import Platform
internal import Telemetry
internal import ToolKit
internal import Tools

// The entry point of the `martlet` executable. It dispatches the command line to the server, to a node's child
// process or to a tool. The broker runs on its own event loops, and does not use Swift concurrency.

HostProcess.openStandardStreams()
JavaOptions.exportKerberosConfiguration()
if let name = HostProcess.environment[LogFormat.variable], !name.isEmpty {
    guard let format = LogFormat(rawValue: name.lowercased()) else {
        HostProcess.writeError(
            "\(LogFormat.variable) has the invalid value \(name). Set it to text or json.\n")
        HostProcess.exit(1)
    }
    LogFormat.ofProcess = format
}
if let words = Tools.serverArguments(CommandLine.arguments) {
    HostProcess.exit(ServerStart.run(words))
}
if CommandLine.arguments.dropFirst() == [ChildSupervisor.childArgument] {
    HostProcess.exit(ChildProcessMain.run())
}
Tools.prepare(CommandLine.arguments)
let code = await Tools.run(CommandLine.arguments, on: .linux(dryRunStartup: ServerStart.dryRun))
HostProcess.exit(code)

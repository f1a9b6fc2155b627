// The simulator's executable. It runs the requested seeds and prints one line for each. The seed is printed before it
// runs, so that a crash or hang can be attributed to it. `HostProcess.setWatchdog` terminates a seed that hangs.

internal import Bytes
internal import Platform
internal import Simulation

/// The wall-clock timeout in seconds for simulating one seed. It allows for a debug build on a slow machine.
let secondsMax: UInt32 = 300

func writeOutput(_ text: String) {
    do { try StandardStreams.write(SharedBytes(utf8: text)) } catch { HostProcess.exit(1) }
}

guard let options = SimulatorOptions(Array(CommandLine.arguments.dropFirst())) else {
    HostProcess.writeError(SimulatorOptions.usage + "\n")
    HostProcess.exit(1)
}
HostProcess.reserveHeap()
var failed: [UInt64] = []
var runCount = 0
for config in options.configs {
    writeOutput("seed \(config.seed): ")
    HostProcess.setWatchdog(seconds: secondsMax)
    let result = SimulationResult.of(config, options)
    writeOutput(result.summary + "\n")
    if !result.details.isEmpty { writeOutput(result.details + "\n") }
    runCount += 1
    if !result.hasPassed { failed.append(config.seed) }
    if !failed.isEmpty, options.stopsAtFailure { break }
}
let names = failed.isEmpty ? "" : ": \(failed.map(String.init).joined(separator: " "))"
writeOutput("\(failed.count) of \(runCount) seeds failed\(names)\n")
HostProcess.exit(failed.isEmpty ? 0 : 1)

// The simulator's executable. It runs the requested seeds and prints one line for each. The seed is printed before it
// runs, so that a crash or hang can be attributed to it. `HostProcess.setWatchdog` terminates a seed that hangs.

internal import Bytes
internal import MartletStreamsSimulation
internal import Platform
internal import Simulation

/// The wall-clock timeout in seconds for simulating one seed. It allows for a debug build on a slow machine.
let secondsMax: UInt32 = 300

func writeOutput(_ text: String) {
    do { try StandardStreams.write(SharedBytes(utf8: text)) } catch { HostProcess.exit(1) }
}

/// Runs a seed of the Streams runtime's simulation, which is in a layer above `Simulation`.
func runApplication(seed: UInt64, _ options: SimulatorOptions) -> (hasPassed: Bool, text: String) {
    let run = ExactCountScenario(seed: seed)
    var violation = run.violation
    if options.runsTwice, ExactCountScenario(seed: seed).log != run.log {
        violation = "seedIsDeterministic: the second run had a different log"
    }
    let lines =
        violation.map { ["FAILED, applications", $0] + run.log }
        ?? ["ok, applications"] + (options.showsTimeline ? run.log : [])
    return (violation == nil, lines.joined(separator: "\n"))
}

func runCluster(_ config: SimulationConfig, _ options: SimulatorOptions) -> (
    hasPassed: Bool, text: String
) {
    let result = SimulationResult.of(config, options)
    return (
        result.hasPassed, result.summary + (result.details.isEmpty ? "" : "\n" + result.details)
    )
}

let arguments = Array(CommandLine.arguments.dropFirst())
guard let options = SimulatorOptions(arguments.filter { $0 != "--applications" }) else {
    HostProcess.writeError(
        SimulatorOptions.usage
            + "\n--applications   run exactly-once MartletStreams applications instead\n")
    HostProcess.exit(1)
}
HostProcess.reserveHeap()
var failed: [UInt64] = []
var runCount = 0
for config in options.configs {
    writeOutput("seed \(config.seed): ")
    HostProcess.setWatchdog(seconds: secondsMax)
    let result =
        arguments.contains("--applications")
        ? runApplication(seed: config.seed, options) : runCluster(config, options)
    writeOutput(result.text + "\n")
    runCount += 1
    if !result.hasPassed { failed.append(config.seed) }
    if !failed.isEmpty, options.stopsAtFailure { break }
}
let names = failed.isEmpty ? "" : ": \(failed.map(String.init).joined(separator: " "))"
writeOutput("\(failed.count) of \(runCount) seeds failed\(names)\n")
HostProcess.exit(failed.isEmpty ? 0 : 1)

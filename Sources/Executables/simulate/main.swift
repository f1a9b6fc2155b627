// The simulator's executable. It runs the requested seeds and prints one line for each. The seed is printed before it
// runs, so that a crash or hang can be attributed to it. `HostProcess.setWatchdog` terminates a seed that hangs.

internal import Bytes
internal import MartletStreamsSimulation
internal import Platform
internal import Simulation

/// The wall-clock timeout in seconds for simulating one seed. It allows for a debug build on a slow machine.
let secondsMax: UInt32 = 900

func writeOutput(_ text: String) {
    do { try StandardStreams.write(SharedBytes(utf8: text)) } catch { HostProcess.exit(1) }
}

/// The simulations of the products above `Simulation`, by their flags.
let scenarios:
    [(flag: String, help: String, run: (UInt64) -> (violation: String?, log: [String]))] = [
        (
            "--applications", "run exactly-once MartletStreams applications instead",
            { seed in
                let run = ExactCountScenario(seed: seed)
                return (run.violation, run.log)
            }
        ),
        (
            "--connect", "run Connect workers with a source and a sink instead",
            { seed in
                let run = ConnectPipelineScenario(seed: seed)
                return (run.violation, run.log)
            }
        ),
        (
            "--mirror", "run two clusters that fail over to each other instead",
            { seed in
                let run = FailoverScenario(seed: seed)
                return (
                    run.violation, run.log(isComplete: CommandLine.arguments.contains("--timeline"))
                )
            }
        ),
        (
            "--registry", "run schema registry instances instead",
            { seed in
                let run = UniqueIDScenario(seed: seed)
                return (run.violation, run.log)
            }
        ),
    ]

@MainActor
func runScenario(_ index: Int, seed: UInt64, _ options: SimulatorOptions) -> (
    hasPassed: Bool, text: String
) {
    let (name, run) = (scenarios[index].flag.dropFirst(2), scenarios[index].run)
    var (violation, log) = run(seed)
    if options.runsTwice, run(seed).log != log {
        violation = "seedIsDeterministic: the second run had a different log"
    }
    if violation == nil, !options.showsTimeline { log = [] }
    let lines = violation.map { ["FAILED, \(name)", $0] } ?? ["ok, \(name)"]
    return (violation == nil, (lines + log).joined(separator: "\n"))
}

func runCluster(
    _ config: SimulationConfig, _ options: SimulatorOptions, _ coverage: inout SwarmCoverage
) -> (
    hasPassed: Bool, text: String
) {
    let result = SimulationResult.of(config, options)
    coverage.add(result.coverage)
    return (
        result.hasPassed, result.summary + (result.details.isEmpty ? "" : "\n" + result.details)
    )
}

let arguments = Array(CommandLine.arguments.dropFirst())
guard let options = SimulatorOptions(arguments.filter { !scenarios.map(\.flag).contains($0) })
else {
    let flags = scenarios.map {
        "\n\($0.flag)\(String(repeating: " ", count: 17 - $0.flag.count))\($0.help)"
    }
    HostProcess.writeError(SimulatorOptions.usage + flags.joined() + "\n")
    HostProcess.exit(1)
}
if options.showsExclusions {
    writeOutput(SwarmExclusion.listing.map { $0 + "\n" }.joined())
    HostProcess.exit(0)
}
HostProcess.reserveHeap()
var failed: [UInt64] = []
var runCount = 0
var coverage = SwarmCoverage()
for config in options.configs {
    writeOutput("seed \(config.seed): ")
    HostProcess.setWatchdog(seconds: secondsMax)
    let result =
        scenarios.firstIndex { arguments.contains($0.flag) }.map {
            runScenario($0, seed: config.seed, options)
        } ?? runCluster(config, options, &coverage)
    writeOutput(result.text + "\n")
    runCount += 1
    if !result.hasPassed { failed.append(config.seed) }
    if !failed.isEmpty, options.stopsAtFailure { break }
}
if options.showsCoverage { writeOutput(coverage.lines.map { $0 + "\n" }.joined()) }
if !coverage.isEmpty { writeOutput(coverage.summary + "\n") }
let names = failed.isEmpty ? "" : ": \(failed.map(String.init).joined(separator: " "))"
writeOutput("\(failed.count) of \(runCount) seeds failed\(names)\n")
HostProcess.exit(failed.isEmpty ? 0 : 1)

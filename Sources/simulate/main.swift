// The simulator's executable. It runs the requested seeds and prints one line for each. The seed is printed before it
// runs, so that a crash or hang can be attributed to it. `HostProcess.endAfter` terminates a seed that hangs.

internal import Bytes
internal import Platform
internal import Simulation

/// The wall-clock limit per seed in seconds. It allows for a debug build on a slow machine.
let secondsMax: UInt32 = 300

func say(_ text: String) {
    do { try StandardStreams.write(SharedBytes(utf8: text)) } catch { HostProcess.exit(1) }
}

guard let order = SeedOrder(Array(CommandLine.arguments.dropFirst())) else {
    HostProcess.writeError(SeedOrder.usage + "\n")
    HostProcess.exit(1)
}
HostProcess.growHeapAtOnce()
var failed: [UInt64] = []
var playedCount = 0
for play in order.plays {
    say("seed \(play.seed): ")
    HostProcess.endAfter(seconds: secondsMax)
    let result = SeedResult.of(play, order)
    say(result.summary + "\n")
    if !result.details.isEmpty { say(result.details + "\n") }
    playedCount += 1
    if !result.isFaultless { failed.append(play.seed) }
    if !failed.isEmpty, order.endsAtFailure { break }
}
let names = failed.isEmpty ? "" : ": \(failed.map(String.init).joined(separator: " "))"
say("\(failed.count) of \(playedCount) seeds failed\(names)\n")
HostProcess.exit(failed.isEmpty ? 0 : 1)

internal import SimulatedIO

/// The result of running one seed.
public struct SimulationResult {
    /// The number of timeline lines printed for a violation unless the full timeline is requested.
    static let timelineLineCount = 80

    public let seed: UInt64
    public let hasPassed: Bool
    /// A one-line summary of the simulation that does not include the seed.
    public let summary: String
    /// The violations, the events before them and the command to reproduce them. Empty if the seed passed and no
    /// timeline was requested.
    public let details: String
    /// The combinations of a feature and a fault that the run has exercised. Empty unless the run is a randomized
    /// (swarm) simulation.
    public let coverage: SwarmCoverage

    /// Runs a seed. The timeline is recorded only on request, so a failing seed is run again to record it.
    public static func of(_ config: SimulationConfig, _ options: SimulatorOptions)
        -> SimulationResult
    {
        let run = config.makeRun(recordsTimeline: options.showsTimeline)
        run.execute()
        var hasPassed = run.hasPassed
        var summary = run.summary
        var details: [String] = []
        if options.runsTwice {
            let again = config.makeRun(recordsTimeline: false)
            again.execute()
            if again.cluster.time.trace != run.cluster.time.trace {
                hasPassed = false
                summary = "FAILED, " + summary
                details.append(
                    "seedIsDeterministic: the second run had a different trace: \(again.summary)")
            }
        }
        if options.showsTimeline {
            details += run.report(lines: .max)
        } else if !run.hasPassed {
            let recorded = config.makeRun(recordsTimeline: true)
            recorded.execute()
            details += recorded.report(lines: timelineLineCount)
        }
        if !hasPassed {
            let words = config.arguments.joined(separator: " ")
            details.append("to reproduce: make simulate SEED='\(words)'")
        }
        return SimulationResult(
            seed: config.seed, hasPassed: hasPassed, summary: summary,
            details: details.joined(separator: "\n"), coverage: run.coverage)
    }
}

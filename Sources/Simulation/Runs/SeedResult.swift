/// The result of running one seed.
public struct SeedResult {
    /// The number of timeline lines printed for a violation unless the full timeline is requested.
    static let linesAround = 80

    public let seed: UInt64
    public let isFaultless: Bool
    /// A one-line summary that does not include the seed.
    public let summary: String
    /// The violations, the events before them and the command to reproduce them. Empty if the seed passed and no
    /// timeline was requested.
    public let details: String

    /// Runs a seed. The timeline is recorded only on request, so a failing seed is run again to record it.
    public static func of(_ play: Play, _ order: SeedOrder) -> SeedResult {
        let run = play.run(records: order.showsTimeline)
        run.play()
        var isFaultless = run.isFaultless
        var summary = run.summary
        var details: [String] = []
        if order.playsTwice {
            let again = play.run(records: false)
            again.play()
            if again.cluster.time.trace != run.cluster.time.trace {
                isFaultless = false
                summary = "FAILED, " + summary
                details.append("seedIsDeterministic: the second run had a different trace: \(again.summary)")
            }
        }
        if order.showsTimeline {
            details += run.report(lines: .max)
        } else if !run.isFaultless {
            let recorded = play.run(records: true)
            recorded.play()
            details += recorded.report(lines: linesAround)
        }
        if !isFaultless {
            let words = play.words.joined(separator: " ")
            details.append("to reproduce: make simulate SEED='\(words)'")
        }
        return SeedResult(
            seed: play.seed, isFaultless: isFaultless, summary: summary,
            details: details.joined(separator: "\n"))
    }
}

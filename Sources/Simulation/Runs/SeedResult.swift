/// What came of a seed.
public struct SeedResult {
    /// Lines around a violation that are shown if not all are wanted.
    static let linesAround = 80

    public let seed: UInt64
    public let isFaultless: Bool
    /// One line, without the seed.
    public let summary: String
    /// What was broken, what happened before, and how to play it again; empty if nothing was asked for or
    /// broken.
    public let details: String

    /// Plays a seed. Its timeline is only kept when it is wanted: a seed that fails is played again for it.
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
                details.append("seedHasOneHistory: played again it was \(again.summary)")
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
            details.append("play it again: make simulate SEED='\(words)'")
        }
        return SeedResult(
            seed: play.seed, isFaultless: isFaultless, summary: summary,
            details: details.joined(separator: "\n"))
    }
}

/// What the door of the simulator is asked to play: `200`, `17-400`, `--timeline`, `--twice`.
public struct SeedOrder: Equatable, Sendable {
    /// In order.
    public let plays: [Play]
    /// All that happened is shown, for failed seeds and others.
    public var showsTimeline = false
    /// Each seed is played twice, and its two histories must be one.
    public var playsTwice = false
    /// The first seed that fails is the last that is played.
    public var endsAtFailure = false

    public static let usage = """
        usage: simulate [SEED | FIRST-LAST | regressions] [--faults | --groups | --transactions |
                        --shares | --streams | --slow] [--timeline] [--twice] [--until-failure]
                        [--nodes N] [--seconds N]

        Plays seeds, 1-200 if none are named; `regressions` are those that ever failed. One line
        for each; one that breaks a rule shows which, what happened before, and how to play it
        again. The exit code is then 1.

        Of eight seeds five are of all faults that there are, one is of members of a group, one of
        transactions, and one of members of a share group, unless all are to be of one kind:

        --faults     producers and readers of their own, operators, and every fault
        --groups     consumers share topics as members of a group
        --transactions   producers commit and abort
        --shares     consumers share records as members of a share group
        --streams    threads of an application share its tasks
        --slow       all disks or all links are slow at once, and the cluster must stay available
        --timeline   show all that happened
        --twice      play each seed twice: the same history must come
        --until-failure  play no more once a seed has failed
        --nodes      clusters of so many combined nodes, 3 to 9; else the seed draws them
        --seconds    faults strike for so long, in virtual time; else 15 s
        """

    /// Reads the words of a command line; nil if they say nothing sensible.
    public init?(_ words: [String]) {
        var seeds: [UInt64]?
        var wantsRegressions = false
        var kind: SeedKind?
        var size = FaultRun.Size()
        var words = words[...]
        while let word = words.popFirst() {
            switch word {
            case "--timeline": showsTimeline = true
            case "--twice": playsTwice = true
            case "--nodes":
                guard let count = Self.number(words.popFirst(), in: 3...9) else { return nil }
                size.nodeCount = count
            case "--seconds":
                guard let count = Self.number(words.popFirst(), in: 1...3_600) else { return nil }
                size.faultTime = .seconds(count)
            case "--faults", "--groups", "--transactions", "--shares", "--streams", "--slow":
                kind = SeedKind(rawValue: word)
            case "--until-failure": endsAtFailure = true
            case "regressions": wantsRegressions = true
            default:
                guard seeds == nil, let named = Self.range(word) else { return nil }
                seeds = named
            }
        }
        // Only these have a size.
        if size != FaultRun.Size() { kind = .faults }
        if wantsRegressions {
            // Each is played as it was found.
            guard seeds == nil, kind == nil else { return nil }
            plays = Regressions.found.map(\.play)
        } else {
            plays = (seeds ?? Array(1...200)).map { Play($0, kind, size) }
        }
    }

    private static func number(_ word: String?, in range: ClosedRange<Int>) -> Int? {
        word.flatMap { Int($0) }.flatMap { range.contains($0) ? $0 : nil }
    }

    private static func range(_ word: String) -> [UInt64]? {
        let parts = word.split(separator: "-", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { UInt64($0) }
        guard numbers.count == parts.count, numbers.count <= 2 else { return nil }
        guard let first = numbers.first, let last = numbers.last, first <= last else { return nil }
        return Array(first...last)
    }
}

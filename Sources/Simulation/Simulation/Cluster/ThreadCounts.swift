internal import Model

/// The thread counts of one simulated node: the number of event loops that serve partitions, and the number of log
/// cleaner threads.
///
/// In half of the simulation runs, all nodes have the same number of event loops, as in most real clusters. In the
/// other runs, each node chooses a new number whenever it starts.
///
/// The counts come from a separate random number generator, so they do not affect the run's other random choices.
struct ThreadCounts {
    /// The ranges from which a simulation chooses the number of event loops. The simulation picks one array element at
    /// random. The small ranges appear several times, so that they are picked more often. Small numbers are preferred
    /// because each event loop adds timers and replica fetchers, which slow down the simulation.
    private static let loopRanges =
        Array(repeating: 1...2, count: 8) + Array(repeating: 2...4, count: 8)
        + Array(repeating: 5...8, count: 3) + [9...32]
    private static let streamSalt: UInt64 = 0x6c6f_6f70_7300_0000

    /// The value of `log.cleaner.threads`.
    let cleanerThreadCount: Int
    /// The number of event loops that serve partitions, if all nodes use the same number. The value is nil if each node
    /// chooses a new number whenever it starts.
    private let commonLoopCount: Int?
    private var random: PRNG

    /// Chooses the thread counts of one node from the seed. If `ClusterSpec.variesThreadCounts` is false, the counts
    /// are fixed: two event loops that serve partitions, and one log cleaner thread.
    init(of member: ClusterSpec.Member, in plan: ClusterSpec, seed: UInt64) {
        let varies = plan.variesThreadCounts
        var shared = PRNG(seed: seed ^ Self.streamSalt)
        let common = shared.nextInt(2) == 0 ? Self.chooseLoopCount(&shared) : nil
        commonLoopCount = varies ? common : 2
        random = PRNG(seed: shared.next() &+ UInt64(member.id.rawValue))
        cleanerThreadCount = varies ? 1 + random.nextInt(3) : 1
    }

    /// Returns the number of event loops that serve partitions after the node's next start.
    mutating func nextLoopCount() -> Int { commonLoopCount ?? Self.chooseLoopCount(&random) }

    private static func chooseLoopCount(_ random: inout PRNG) -> Int {
        let range = loopRanges[random.nextInt(loopRanges.count)]
        return range.lowerBound + random.nextInt(range.count)
    }
}

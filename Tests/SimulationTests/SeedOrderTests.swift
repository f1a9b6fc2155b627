import Simulation
import Testing

@Suite("Simulator command line")
struct SeedOrderTests {
    @Test func `the simulator runs seeds 1 to 200 when it is given no arguments`() {
        #expect(SeedOrder([])?.plays.map(\.seed) == Array(1...200))
    }

    @Test func `the simulator parses a single seed, a seed range and its flags`() {
        let one = SeedOrder(["17", "--timeline"])
        #expect(one?.plays.map(\.seed) == [17])
        #expect(one?.showsTimeline == true)
        #expect(SeedOrder(["7", "--until-failure"])?.endsAtFailure == true)
        #expect(SeedOrder(["7"])?.endsAtFailure == false)
        let many = SeedOrder(["--twice", "3-9"])
        #expect(many?.plays.map(\.seed) == Array(3...9))
        #expect(many?.playsTwice == true)
        #expect(many?.plays.prefix(2).map(\.kind) == [.faults, .transactions])
        #expect(SeedOrder(["--groups", "4"])?.plays == [Play(4, .groups)])
    }

    @Test func `the --nodes and --seconds options set the size of a fault run`() {
        let order = SeedOrder(["5", "--nodes", "7", "--seconds", "60"])
        #expect(order?.plays == [Play(5, .faults, .init(nodeCount: 7, faultTime: .seconds(60)))])
        #expect(SeedOrder(["5"])?.plays.first?.size == FaultRun.Size())
    }

    @Test(arguments: [["--nodes"], ["--nodes", "2"], ["--nodes", "x"], ["--seconds", "0"]])
    func `the simulator rejects a missing or invalid value for --nodes or --seconds`(
        words: [String]
    ) {
        #expect(SeedOrder(words) == nil)
    }

    @Test(arguments: ["x", "9-3", "1-", "-1", "1-2-3", "--later", ""])
    func `the simulator rejects a malformed seed range or an unknown option`(word: String) {
        #expect(SeedOrder([word]) == nil)
    }

    @Test func `the simulator rejects more than one seed argument`() {
        #expect(SeedOrder(["1", "2"]) == nil)
    }

    @Test func `the regressions argument selects every seed that failed in the past`() {
        let plays = SeedOrder(["regressions"])?.plays ?? []
        #expect(plays == Regressions.found.map(\.play))
        #expect(plays.contains(Play(20, .faults)))
        #expect(plays.contains(Play(1_798_287_672, .groups)))
        #expect(plays.contains { $0.seed == 1_798_153_944 && $0.size.nodeCount == 5 })
        #expect(SeedOrder(["regressions", "--groups"]) == nil)
    }

    @Test func `the arguments printed for a failed seed reproduce the same run`() {
        #expect(Play(17).words == ["17"])
        for (play, _) in Regressions.found { #expect(SeedOrder(play.words)?.plays == [play]) }
    }
}

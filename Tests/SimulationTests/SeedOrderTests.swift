import Simulation
import Testing

@Suite("The order of seeds")
struct SeedOrderTests {
    @Test func `is the first two hundred if nothing is said`() {
        #expect(SeedOrder([])?.plays.map(\.seed) == Array(1...200))
    }

    @Test func `names one seed or a range, and what is shown`() {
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

    @Test func `asks for larger clusters and longer faults`() {
        let order = SeedOrder(["5", "--nodes", "7", "--seconds", "60"])
        #expect(order?.plays == [Play(5, .faults, .init(nodeCount: 7, faultTime: .seconds(60)))])
        #expect(SeedOrder(["5"])?.plays.first?.size == FaultRun.Size())
    }

    @Test(arguments: [["--nodes"], ["--nodes", "2"], ["--nodes", "x"], ["--seconds", "0"]])
    func `is refused where it asks for what cannot be`(words: [String]) {
        #expect(SeedOrder(words) == nil)
    }

    @Test(arguments: ["x", "9-3", "1-", "-1", "1-2-3", "--later", ""])
    func `is refused where it says nothing sensible`(word: String) {
        #expect(SeedOrder([word]) == nil)
    }

    @Test func `names seeds once`() {
        #expect(SeedOrder(["1", "2"]) == nil)
    }

    @Test func `names all that ever failed by one word`() {
        let plays = SeedOrder(["regressions"])?.plays ?? []
        #expect(plays == Regressions.found.map(\.play))
        #expect(plays.contains(Play(20, .faults)))
        #expect(plays.contains(Play(1_798_287_672, .groups)))
        #expect(plays.contains { $0.seed == 1_798_153_944 && $0.size.nodeCount == 5 })
        #expect(SeedOrder(["regressions", "--groups"]) == nil)
    }

    @Test func `is told of a seed that failed, so that the same history comes again`() {
        #expect(Play(17).words == ["17"])
        for (play, _) in Regressions.found { #expect(SeedOrder(play.words)?.plays == [play]) }
    }
}

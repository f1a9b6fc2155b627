import Simulation
import Testing

@Suite("Simulator command line")
struct SimulatorOptionsTests {
    @Test func `the simulator runs seeds 1 to 200 when it is given no arguments`() {
        #expect(SimulatorOptions([])?.configs.map(\.seed) == Array(1...200))
    }

    @Test func `the simulator parses a single seed, a seed range and its flags`() {
        let one = SimulatorOptions(["17", "--timeline"])
        #expect(one?.configs.map(\.seed) == [17])
        #expect(one?.showsTimeline == true)
        #expect(SimulatorOptions(["7", "--until-failure"])?.stopsAtFailure == true)
        #expect(SimulatorOptions(["7"])?.stopsAtFailure == false)
        let many = SimulatorOptions(["--twice", "3-9"])
        #expect(many?.configs.map(\.seed) == Array(3...9))
        #expect(many?.runsTwice == true)
        #expect(many?.configs.prefix(2).map(\.kind) == [.swarm, .swarm])
        #expect(SimulatorOptions(["--groups", "4"])?.configs == [SimulationConfig(4, .groups)])
    }

    @Test
    func `the --nodes and --seconds options set a fault simulation's node count and duration`() {
        let order = SimulatorOptions(["5", "--nodes", "7", "--seconds", "60"])
        #expect(
            order?.configs == [
                SimulationConfig(5, .faults, .init(nodeCount: 7, faultTime: .seconds(60)))
            ])
        #expect(SimulatorOptions(["5"])?.configs.first?.size == FaultInjectionScenario.Size())
    }

    @Test(arguments: [["--nodes"], ["--nodes", "2"], ["--nodes", "x"], ["--seconds", "0"]])
    func `the simulator rejects a missing or invalid value for --nodes or --seconds`(
        arguments: [String]
    ) {
        #expect(SimulatorOptions(arguments) == nil)
    }

    @Test(arguments: ["x", "9-3", "1-", "-1", "1-2-3", "--later", ""])
    func `the simulator rejects a malformed seed range or an unknown option`(argument: String) {
        #expect(SimulatorOptions([argument]) == nil)
    }

    @Test func `the simulator rejects more than one seed argument`() {
        #expect(SimulatorOptions(["1", "2"]) == nil)
    }

    @Test func `the regressions argument selects every seed that failed in the past`() {
        let configs = SimulatorOptions(["regressions"])?.configs ?? []
        #expect(configs == RegressionSeeds.found.map(\.config))
        #expect(configs.contains(SimulationConfig(20, .faults)))
        #expect(configs.contains(SimulationConfig(1_798_287_672, .groups)))
        #expect(configs.contains { $0.seed == 1_798_153_944 && $0.size.nodeCount == 5 })
        #expect(SimulatorOptions(["regressions", "--groups"]) == nil)
    }

    @Test func `the arguments printed for a failed seed reproduce the same run`() {
        #expect(SimulationConfig(17).arguments == ["17"])
        for (config, _) in RegressionSeeds.found {
            #expect(SimulatorOptions(config.arguments)?.configs == [config])
        }
    }
}

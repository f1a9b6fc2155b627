import Testing
import simulate

@Suite("Connect's task loops in the simulator")
struct ConnectPipelineTests {
    /// Seed 2 has an at-least-once source. Seeds 1, 3 and 5 have an exactly-once source with each transaction boundary.
    @Test(arguments: [1, 2, 3, 5] as [UInt64])
    func `every source row reaches the sink while tasks, workers and brokers fail`(seed: UInt64) {
        #expect(ConnectPipelineScenario(seed: seed).violation == nil)
    }
}

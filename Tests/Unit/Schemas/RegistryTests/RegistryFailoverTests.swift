import Testing
import simulate

@Suite("Schema registry under failures")
struct RegistryFailoverTests {
    @Test(arguments: UInt64(1)...2)
    func `no schema ID is assigned twice while registry instances and brokers fail`(seed: UInt64) {
        #expect(UniqueIDScenario(seed: seed).violation == nil)
    }
}

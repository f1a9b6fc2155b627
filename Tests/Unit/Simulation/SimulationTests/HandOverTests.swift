import InvariantChecking
import LogDirectories
import LogStorage
import Model
import SimulatedIO
import Testing

@testable import Simulation

@Suite("The hand-over of log directories to Apache Kafka")
struct HandOverTests {
    private func isGuarded(_ node: SimulatedNode) -> Bool {
        node.disk.directory(at: "/data/\(KafkaGuard.name)") != nil
    }

    /// The checker examines the disk after each power loss.
    @Test func `a power loss during a clean shutdown leaves a directory that is guarded or ready`()
        throws
    {
        let fixture = ScenarioFixture(7)
        let (cluster, node) = (fixture.cluster, try fixture.followerBroker())
        var (operationCount, interruptionCount) = (0, 0)
        repeat {
            node.start()
            try #require(cluster.waitUntilAllServing(within: .seconds(20)))
            cluster.time.advance(.milliseconds(200))
            node.shutDown()
            node.losePower(afterOperations: operationCount)
            try #require(cluster.time.advance(atMost: .seconds(30)) { !node.isRunning })
            (operationCount, interruptionCount) = (operationCount + 17, interruptionCount + 1)
        } while isGuarded(node)
        #expect(interruptionCount > 3)
        fixture.finish()
    }

    @Test func `the checker reports a crashed node whose directory has no guard`() throws {
        let fixture = ScenarioFixture(7)
        defer { fixture.cluster.end() }
        let node = try fixture.followerBroker()
        let fileSystem = SimulatedFileSystem(
            node.disk,
            SimulatedProcess(host: node.host, time: fixture.cluster.time, clock: node.clock))
        try fileSystem.removeTree("/data/\(KafkaGuard.name)")
        try fileSystem.remove("/data/__cluster_metadata-0/leader-epoch-checkpoint")
        node.kill()
        #expect(
            fixture.cluster.checker.violations.map(\.rule) == [
                .metadataEpochsAreCheckpointed, .unguardedDirectoriesAreReady,
            ])
    }
}

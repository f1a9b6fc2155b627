import InvariantChecking
import Metadata
import Model
import SimulatedIO
import Testing

@testable import Simulation

@Suite("Undeletion in a simulated cluster")
struct UndeletionScenarioTests {
    @Test func `an undeleted replica waits for the offline log directory that has its log`() throws
    {
        var plan = ClusterSpec.separate(controllers: 1, brokers: 3)
        plan.directoryCount = 2
        plan.settings = ["auto.create.topics.enable=false"]
        let fixture = ScenarioFixture(560, plan, partitionCount: 1)
        let (cluster, workload, partition) = (
            fixture.cluster, fixture.workload, fixture.topicPartition
        )
        let node = try fixture.followerBroker()
        fixture.move(of: node, to: node.directories[1])
        node.disk.deadDirectories = [node.directories[1]]
        #expect(
            cluster.waitUntil("the replica has left the ISR") {
                !cluster.checker.inSync(partition).contains(node.id)
            })
        #expect(workload.stop())

        let id = try #require(cluster.checker.key(of: partition)).topicID
        workload.admin.deleteTopic(workload.topic)
        cluster.time.advance(.seconds(2))
        workload.admin.undeleteTopic(id)
        #expect(cluster.waitUntil("the topic is undeleted") { fixture.state(of: partition) != nil })
        cluster.time.advance(.seconds(2))
        #expect(node.disk.directory(at: "\(node.directories[0])/\(partition)") == nil)

        node.kill()
        node.disk.recover()
        fixture.finish()
        #expect(node.disk.directory(at: "\(node.directories[1])/\(partition)") != nil)
    }

    @Test func `a replica whose log directory fails during the undeletion leaves the ISR`() throws {
        var plan = ClusterSpec.separate(controllers: 1, brokers: 3)
        plan.directoryCount = 2
        plan.settings = [
            "auto.create.topics.enable=false", "log.flush.offset.checkpoint.interval.ms=100",
        ]
        let fixture = ScenarioFixture(561, plan, partitionCount: 1)
        let (cluster, workload, partition) = (
            fixture.cluster, fixture.workload, fixture.topicPartition
        )
        let (node, late) = (try fixture.leader(), try fixture.followerBroker())
        fixture.move(of: node, to: node.directories[1])
        #expect(workload.stop())
        let id = try #require(cluster.checker.key(of: partition)).topicID
        workload.admin.deleteTopic(workload.topic)
        cluster.time.advance(.seconds(2))

        // The controller waits for the paused broker, while the other broker reports its log and then loses that log.
        late.pause()
        workload.admin.undeleteTopic(id)
        cluster.time.advance(.milliseconds(600))
        node.disk.deadDirectories = [node.directories[1]]
        cluster.time.advance(.milliseconds(400))
        late.resume()
        #expect(cluster.waitUntil("the topic is undeleted") { fixture.state(of: partition) != nil })
        cluster.time.advance(.seconds(1))
        #expect(!cluster.checker.inSync(partition).contains(node.id))

        node.kill()
        node.disk.recover()
        fixture.finish()
    }
}

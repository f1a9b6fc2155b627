import Configuration
import Model
import Testing
import TextFormats

@testable import NodeTools

@Suite("Cluster layout of martlet up")
struct LocalClusterLayoutTests {
    @Test(arguments: [1, 2, 3, 9])
    func `martlet up generates a valid configuration and distinct ports for every node`(
        _ count: Int
    ) throws {
        let plan = LocalClusterLayout(nodeCount: count, basePort: 9092, directory: "/tmp/x")
        #expect(plan.nodes.count == count)
        for node in plan.nodes {
            let text = plan.configuration(of: node)
            let parsed = try NodeConfiguration.parse(
                Properties(parsing: text), hostName: "localhost")
            #expect(parsed.nodeID == BrokerID(node.id))
            #expect(parsed.isBroker && parsed.isController)
            #expect(parsed.warnings.isEmpty, "\(parsed.warnings)")
            #expect(parsed.logDirectories == [node.data])
            #expect(parsed.settings.int("default.replication.factor") == min(count, 3))
        }
        let ports = plan.nodes.flatMap { [$0.clientPort, $0.controllerPort, $0.httpPort] }
        #expect(Set(ports).count == ports.count)
    }
}

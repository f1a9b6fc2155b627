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

    @Test func `two sites have distinct nodes and ports, and each site has its own quorum`() {
        let plan = LocalClusterLayout(nodeCount: 2, siteCount: 2, basePort: 9092, directory: "/x")
        let sites = plan.sites
        #expect(sites.map { $0.nodes.map(\.id) } == [[1, 2], [3, 4]])
        #expect(plan.nodes(ofSite: "b") == sites[1].nodes && sites[0].nodes(ofSite: "a") == nil)
        let ports =
            plan.nodes.flatMap { [$0.clientPort, $0.controllerPort, $0.httpPort] }
            + sites.map(\.registryPort)
        #expect(Set(ports).count == ports.count)
        let text = sites[1].configuration(of: sites[1].nodes[0])
        #expect(text.contains("quorum.bootstrap.servers=localhost:10094,localhost:10095\n"))
    }

    @Test func `a test fixture listens only on the loopback address and on the reserved ports`()
        throws
    {
        var nextPort: UInt16 = 40_000
        let plan = try LocalClusterLayout(nodeCount: 3, directory: "/tmp/x") {
            nextPort += 1
            return nextPort
        }
        var ports = [plan.registryPort]
        for node in plan.nodes {
            let parsed = try NodeConfiguration.parse(
                Properties(parsing: plan.configuration(of: node)), hostName: "localhost")
            #expect(parsed.warnings.isEmpty, "\(parsed.warnings)")
            #expect(parsed.settings.int("group.initial.rebalance.delay.ms") == 0)
            let endpoints = parsed.brokerListeners + parsed.controllerListeners
            #expect(endpoints.map(\.host) == ["127.0.0.1", "127.0.0.1"])
            ports += endpoints.map(\.port) + [try #require(parsed.httpListener).port]
        }
        #expect(ports.sorted() == Array(40_001...nextPort))
    }
}

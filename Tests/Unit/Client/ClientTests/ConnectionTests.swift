import Bytes
import ClientCore
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Client connections")
struct ConnectionTests {
    func sendCall(
        _ harness: inout ClientTestHarness, _ to: RequestDestination = .any,
        limit: Duration = .seconds(5)
    ) -> CallID {
        harness.core.call(
            OutgoingRequest(DescribeClusterRequest()), to: to, within: limit, now: harness.now)
    }

    @Test func `the client sends a request for a specific node to that node`() throws {
        var harness = ClientTestHarness(ClientTestHarness.Cluster())
        let id = sendCall(&harness, .node(3))
        try harness.run()
        #expect(harness.pendingRequests.map(\.node) == [3])
        harness.respond(to: harness.pendingRequests[0], with: DescribeClusterResponse())
        try harness.run()
        #expect(harness.callResults[id] == .some(nil))
    }

    @Test func `the client reuses its bootstrap connection for the broker with the same address`()
        throws
    {
        var harness = ClientTestHarness(ClientTestHarness.Cluster())
        _ = sendCall(&harness, .node(1))
        try harness.run()
        #expect(harness.pendingRequests.map(\.node) == [1])
        #expect(harness.connectCount == 1)
    }

    @Test func `the client refreshes metadata with backoff until a request's target node is known`()
        throws
    {
        var harness = ClientTestHarness(ClientTestHarness.Cluster())
        _ = sendCall(&harness, .node(9))
        try harness.advanceTime(by: .seconds(2))
        #expect(harness.metadataCount > 10)
        #expect(harness.metadataCount < 30)
        harness.cluster.nodes.append(9)
        try harness.advanceTime(by: .milliseconds(200))
        #expect(harness.pendingRequests.map(\.node) == [9])
    }

    @Test func `a request fails as unreachable when no server accepts connections`() throws {
        var cluster = ClientTestHarness.Cluster()
        cluster.unreachable = [1, 2, 3]
        var harness = ClientTestHarness(cluster)
        let id = sendCall(&harness, limit: .seconds(5))
        try harness.advanceTime(by: .seconds(6))
        #expect(
            harness.callResults[id]
                == .unreachable(servers: ["h:9001"], limit: .seconds(5), cause: "refused"))
        #expect(harness.connectCount > 3)
        #expect(harness.connectCount < 40, "connection attempts must back off")
    }

    @Test func `a request fails as unresponsive when the server accepts connections but hangs`()
        throws
    {
        var cluster = ClientTestHarness.Cluster()
        cluster.hanging = [1]
        var harness = ClientTestHarness(cluster)
        let id = sendCall(&harness, limit: .seconds(5))
        try harness.advanceTime(by: .seconds(6))
        #expect(harness.callResults[id] == .unresponsive(servers: ["h:9001"], limit: .seconds(5)))
    }

    @Test func `a request is retried after its connection breaks`() throws {
        var harness = ClientTestHarness(ClientTestHarness.Cluster())
        let id = sendCall(&harness, .node(2))
        try harness.run()
        harness.breakConnections(to: 2)
        try harness.advanceTime(by: .seconds(1))
        #expect(harness.pendingRequests.map(\.node) == [2])
        harness.respond(to: harness.pendingRequests[0], with: DescribeClusterResponse())
        try harness.run()
        #expect(harness.callResults[id] == .some(nil))
    }

    @Test func `the client reconnects to the bootstrap servers when all known nodes are gone`()
        throws
    {
        var harness = ClientTestHarness(ClientTestHarness.Cluster())
        _ = sendCall(&harness, .node(2))
        try harness.run()
        harness.respond(to: harness.pendingRequests.removeFirst(), with: DescribeClusterResponse())
        harness.cluster.nodes = []
        harness.breakConnections(to: 2)
        try harness.advanceTime(by: .seconds(2))
        harness.cluster.unreachable = [1, 2, 3]
        harness.breakConnections(to: 1)
        _ = sendCall(&harness, limit: .seconds(60))
        try harness.advanceTime(by: .seconds(2))
        harness.cluster.unreachable = []
        try harness.advanceTime(by: .seconds(3))
        #expect(harness.pendingRequests.map(\.node) == [1])
    }

    @Test func `a request timeout closes the connection and the client retries until its deadline`()
        throws
    {
        var configuration = ClientTestHarness.configuration
        configuration.requestTimeout = .seconds(2)
        var harness = ClientTestHarness(ClientTestHarness.Cluster(), configuration: configuration)
        let id = sendCall(&harness, .node(2), limit: .seconds(3))
        try harness.advanceTime(by: .seconds(10))
        #expect(harness.pendingRequests.count == 2)
        guard case .timedOut(_, _, let cause)?? = harness.callResults[id] else {
            Issue.record("the call must have timed out")
            return
        }
        #expect(cause?.contains("DescribeCluster request timed out") == true)
    }

    @Test func `a response with an unexpected correlation ID closes the connection`() throws {
        var harness = ClientTestHarness(ClientTestHarness.Cluster())
        _ = sendCall(&harness, .node(2))
        try harness.run()
        var wrong = ResponseHeader()
        wrong.correlationID = 99
        var writer = ByteWriter()
        try wrong.encode(to: &writer, version: 1)
        let before = harness.open.count
        harness.core.received(
            [writer.finish()], on: harness.pendingRequests[0].connection, now: harness.now)
        try harness.run()
        #expect(harness.open.count == before - 1)
    }

    @Test func `the client retries ApiVersions with a lower version for an older server`() throws {
        var harness = ClientTestHarness(ClientTestHarness.Cluster())
        _ = sendCall(&harness)
        harness.core.advance(to: harness.now)
        guard case .connect(let id, _)? = harness.core.takeEffects().first else {
            Issue.record("a connection must be opened")
            return
        }
        harness.core.connected(id, now: harness.now)
        harness.core.advance(to: harness.now)
        guard case .send(_, let frame)? = harness.core.takeEffects().first else {
            Issue.record("the client must send ApiVersions")
            return
        }
        var reader = ByteReader(frame.suffix(from: 4))
        let header = try RequestHeader(request: &reader)
        #expect(header.requestApiVersion == 5)
        var range = ApiVersionsResponse.ApiVersion()
        range.apiKey = 18
        range.maxVersion = 2
        var rejection = ApiVersionsResponse()
        rejection.errorCode = .unsupportedVersion
        rejection.apiKeys = [range]
        let encoded = try encodeResponse(
            rejection, version: 0, correlationID: header.correlationID)
        harness.core.received([encoded.suffix(from: 4)], on: id, now: harness.now)
        harness.core.advance(to: harness.now)
        guard case .send(_, let second)? = harness.core.takeEffects().first else {
            Issue.record("the client must resend ApiVersions")
            return
        }
        var again = ByteReader(second.suffix(from: 4))
        #expect(try RequestHeader(request: &again).requestApiVersion == 2)
    }

    @Test func `a request fails when the server supports no common API version`() throws {
        var cluster = ClientTestHarness.Cluster()
        cluster.versions = [.describeCluster: 9...9]
        var harness = ClientTestHarness(cluster)
        let id = sendCall(&harness)
        try harness.run()
        #expect(
            harness.callResults[id] == .unsupportedVersion(api: "DescribeCluster", peer: "h:9001"))
    }

    @Test
    func
        `a request meant for a broker fails immediately if the client reaches a controller listener`()
        throws
    {
        var cluster = ClientTestHarness.Cluster()
        cluster.missing = [.metadata]
        var harness = ClientTestHarness(cluster)
        let id = sendCall(&harness)
        try harness.run()
        guard case .rejected(.mismatchedEndpointType, let message)? = harness.callResults[id] else {
            Issue.record("\(String(describing: harness.callResults[id]))")
            return
        }
        #expect(message?.hasPrefix("h:9001 is a controller listener") == true)
    }

    @Test func `the client tries another bootstrap server when one hangs`() throws {
        var configuration = ClientConfiguration(
            bootstrapServers: (1...3).map { ServerAddress(host: "h", port: 9_000 + $0) })
        configuration.requestTimeout = .seconds(30)
        for hanging in Int32(1)...3 {
            var cluster = ClientTestHarness.Cluster()
            cluster.hanging = [BrokerID(hanging)]
            var harness = ClientTestHarness(cluster, configuration: configuration)
            _ = sendCall(&harness, limit: .seconds(10))
            try harness.advanceTime(by: .seconds(4))
            #expect(harness.pendingRequests.count == 1)
            #expect(harness.pendingRequests.first?.node != BrokerID(hanging))
        }
    }

    /// A killed container's address disappears: connection attempts get no TCP reset, and DNS lookups are slow too.
    @Test func `the client tries another bootstrap server when a connection attempt stalls`() throws
    {
        for missing: Set<BrokerID> in [[1, 2], [1, 3], [2, 3]] {
            var cluster = ClientTestHarness.Cluster()
            cluster.stalled = missing
            var harness = ClientTestHarness(
                cluster,
                configuration: ClientConfiguration(
                    bootstrapServers: (9001...9003).map { ServerAddress(host: "h", port: $0) }))
            _ = sendCall(&harness)
            try harness.advanceTime(by: .seconds(4))
            #expect(harness.pendingRequests.count == 1, "\(missing)")
            #expect(missing.isDisjoint(with: harness.pendingRequests.map(\.node)))
            // A call addressed to a specific node waits for that node until its deadline.
            let id = sendCall(&harness, .node(missing.sorted()[0]), limit: .seconds(8))
            try harness.advanceTime(by: .seconds(7))
            #expect(harness.callResults[id] == nil && harness.pendingRequests.count == 1)
            #expect(harness.connectCount < 12)
        }
    }

    @Test func `random bytes in a response never crash the client`() throws {
        var random = PRNG(seed: 11)
        for _ in 0..<300 {
            var cluster = ClientTestHarness.Cluster()
            cluster.respondsToMetadata = false
            var harness = ClientTestHarness(cluster)
            _ = sendCall(&harness)
            _ = sendCall(&harness, .node(1))
            try harness.run()
            for item in harness.pendingRequests {
                var writer = ByteWriter()
                writer.int32(item.header.correlationID)
                for _ in 0..<random.nextInt(60) {
                    writer.int8(Int8(truncatingIfNeeded: random.next()))
                }
                harness.core.received([writer.finish()], on: item.connection, now: harness.now)
            }
            try harness.run()
        }
    }
}

import ClientRuntime
import InvariantChecking
import Metadata
import Model
import Ports
import SimulatedIO
import Simulation
import Testing
import Wire
import WireMessages

@testable import Broker
@testable import ServerCore

/// Tests ACL enforcement in a simulated cluster, including controllers that restart while a client keeps sending them
/// unauthorized requests.
@Suite("ACLs in a simulated cluster")
struct ACLScenarioTests {
    /// A client that sends requests to one listener and never retries.
    private final class TestClient: @unchecked Sendable {
        // SAFETY: The whole simulation runs on a single thread.
        private let host: SimulatedClientHost
        private let connection: PeerConnection

        init(_ host: SimulatedClientHost, to node: SimulatedNode, port: UInt16) {
            self.host = host
            connection = PeerConnection(
                host: node.host, port: port, clientID: "caller", loop: host.runtime.loop,
                transport: host.runtime.transport)
        }

        func send<Request: RequestMessage>(
            _ request: Request, _ version: Int16, onResponse: @escaping (Request.Response) -> Void
        ) {
            let onResponse = ResponseCallback(body: onResponse)
            host.runtime.loop.post { [self] in
                connection.send(request, versions: version...version, timeout: .seconds(5)) {
                    if case .success(let response) = $0 { onResponse.body(response) }
                }
            }
        }

        private struct ResponseCallback<Response>: @unchecked Sendable {
            // SAFETY: The whole simulation runs on a single thread.
            let body: (Response) -> Void
        }
    }

    private static let settings = [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true", "super.users=User:root",
    ]

    /// The additional settings of combined nodes. The voters log in as the super user, because they could not form a
    /// quorum otherwise. Anonymous clients reach a controller through the listener OPEN.
    private static let loginSettings = [
        "listeners=PLAINTEXT://:9092,CONTROLLER://:9093,OPEN://:9094",
        "controller.listener.names=CONTROLLER,OPEN",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,OPEN:PLAINTEXT",
        "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.controller.protocol=PLAIN",
        "listener.name.controller.plain.sasl.jaas.config="
            + #"Plain required username="root" password="secret" user_root="secret";"#,
    ]

    /// Creates a topic with an ACL that denies its deletion to all principals, and returns the topic id.
    private func makeTopic(_ name: Identifier, in cluster: SimulatedCluster) throws -> UUID {
        var topic = CreateTopicsRequest.CreatableTopic()
        topic.name = name
        topic.numPartitions = 1
        topic.replicationFactor = 3
        var creation = CreateTopicsRequest()
        creation.timeoutMs = 5_000
        creation.topics = [topic]
        let broker = try #require(cluster.nodes.first { $0.role.isBroker })
        let caller = TestClient(cluster.makeClient(), to: broker, port: 9092)
        var createdID: UUID?
        caller.send(creation, 7) { createdID = $0.topics.first?.topicID }
        #expect(cluster.time.advance(atMost: .seconds(5)) { createdID != nil })
        try add(.deny, .delete, for: AclBinding.wildcardPrincipal, of: name, in: cluster)
        return try #require(createdID)
    }

    /// Creates an ACL for a topic.
    private func add(
        _ permission: AclPermissionType, _ operation: AclOperation, for principal: Identifier,
        of topic: Identifier, in cluster: SimulatedCluster
    ) throws {
        var rule = CreateAclsRequest.AclCreation()
        rule.resourceType = AclResourceType.topic.rawValue
        rule.resourceName = topic
        rule.principal = principal
        rule.host = AclBinding.wildcard
        rule.operation = operation.rawValue
        rule.permissionType = permission.rawValue
        var rules = CreateAclsRequest()
        rules.creations = [rule]
        let broker = try #require(cluster.nodes.first { $0.role.isBroker })
        let caller = TestClient(cluster.makeClient(), to: broker, port: 9092)
        var error: ErrorCode?
        caller.send(rules, 3) { error = $0.results.first?.errorCode }
        #expect(cluster.time.advance(atMost: .seconds(5)) { error != nil })
        #expect(error == ErrorCode.none)
    }

    private func deletions(of name: Identifier, _ id: UUID) -> [DeleteTopicsRequest] {
        let selectors: [(name: Identifier?, id: UUID)] = [(name, .zero), (nil, id)]
        return selectors.map { name, id in
            var topic = DeleteTopicsRequest.DeleteTopicState()
            topic.name = name
            topic.topicID = id
            var request = DeleteTopicsRequest()
            request.timeoutMs = 5_000
            request.topics = [topic]
            return request
        }
    }

    @Test(arguments: 1...2, [ClusterSpec.combined(3), .separate(controllers: 1, brokers: 3)])
    func `a restarted controller enforces ACLs from its first request`(
        seed: UInt64, plan: ClusterSpec
    ) throws {
        var plan = plan
        let isCombined = plan.members.allSatisfy { $0.role == .combined }
        plan.settings = Self.settings + (isCombined ? Self.loginSettings : [])
        let cluster = SimulatedCluster(seed: 700 + seed, plan)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        let id = try makeTopic("kept", in: cluster)
        for node in cluster.nodes { node.kill() }
        for node in cluster.nodes { node.start() }
        let callers = cluster.nodes.filter(\.role.isController).map {
            TestClient(cluster.makeClient(), to: $0, port: isCombined ? 9094 : 9093)
        }
        var errorCounts: [ErrorCode: Int] = [:]
        for _ in 0..<1_000 {
            for caller in callers {
                for request in deletions(of: "kept", id) {
                    caller.send(request, 6) {
                        errorCounts[
                            $0.responses.first?.errorCode ?? .unknownServerError, default: 0] += 1
                    }
                }
            }
            cluster.time.advance(.milliseconds(1))
        }
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        #expect(Set(errorCounts.keys).isSubset(of: [.topicAuthorizationFailed, .notController]))
        #expect(errorCounts[.topicAuthorizationFailed, default: 0] > 100)
        #expect(cluster.nodes.allSatisfy { $0.metadata?.topic(named: "kept") != nil })
        cluster.expectNoViolation()
    }

    /// The topic's ACL grants nothing to the brokers, so the repair must succeed with only their inter-broker
    /// permissions.
    @Test(arguments: [false, true])
    func `a topic ACL does not prevent a broker from repairing a corrupt batch`(isLeader: Bool)
        throws
    {
        var plan = ClusterSpec.combined(3)
        plan.settings =
            Self.settings + Self.loginSettings + [
                "log.scrub.interval.ms=1000", "log.flush.offset.checkpoint.interval.ms=1000",
            ]
        let fixture = ScenarioFixture(isLeader ? 711 : 710, plan, segmentBytes: 2_048)
        let (cluster, checker) = (fixture.cluster, fixture.cluster.checker)
        let node = isLeader ? try fixture.leader() : try fixture.followerBroker()
        let batches = fixture.closedSegmentBatches(of: node, atLeast: 4)
        #expect(fixture.workload.stop())
        try add(.allow, .read, for: "User:ann", of: fixture.topicPartition.topic, in: cluster)
        let batch = try #require(batches.dropFirst(2).first)
        #expect(node.disk.flipBit(3, ofByte: batch.bytes.lowerBound + 30, in: batch.path))
        checker.recordCorruption(of: fixture.topicPartition, on: node.id)
        #expect(
            cluster.time.advance(atMost: .seconds(10)) {
                checker.unrepairedCorruption(of: [fixture.topicPartition]) == nil
            })
        cluster.expectNoViolation()
    }
}

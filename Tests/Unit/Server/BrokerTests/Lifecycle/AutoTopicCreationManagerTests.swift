import Model
import Ports
import Testing

@testable import ClusterMembership
@testable import ServerCore

@Suite("Automatic topic creation")
struct TopicCreationTests {
    @Test func `topic auto-creation fails fast with LEADER_NOT_AVAILABLE without a controller`()
        throws
    {
        let loop = ManualLoop()
        let node = try Node(on: loop)
        let channel = ControllerChannel(
            clientID: "test", loop: loop, transport: node.world.transport, security: .none)
        let creation = AutoTopicCreationManager(node: node, channel: channel)
        var failures: [Identifier: ErrorCode] = [:]
        creation.create(["orders"]) { failures = $0 }
        loop.advance(.milliseconds(400))
        #expect(failures.isEmpty)
        loop.advance(.milliseconds(200))
        #expect(failures == ["orders": .leaderNotAvailable])
    }
}

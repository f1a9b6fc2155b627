import Model
import Ports
import Testing

@testable import Broker

@Suite("Topics made on demand")
struct TopicCreationTests {
    @Test func `are given up soon while there is no controller`() throws {
        let loop = ManualLoop()
        let node = try Node(on: loop)
        let channel = ControllerChannel(
            clientID: "test", loop: loop, transport: node.world.transport, security: .none)
        let creation = TopicCreation(node: node, channel: channel)
        var failures: [Identifier: ErrorCode] = [:]
        creation.create(["orders"]) { failures = $0 }
        loop.pass(.milliseconds(400))
        #expect(failures.isEmpty)
        loop.pass(.milliseconds(200))
        #expect(failures == ["orders": .leaderNotAvailable])
    }
}

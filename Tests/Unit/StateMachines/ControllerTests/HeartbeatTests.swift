import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Broker heartbeats and fencing")
struct HeartbeatTests {
    @Test func `a broker is unfenced once it has replayed its own registration`() throws {
        var cluster = ControllerFixture()
        try cluster.register(cluster.request(1))
        #expect(
            try cluster.heartbeat(1, offset: 0)
                == BrokerHeartbeatReply(isCaughtUp: false, isFenced: true, shouldShutDown: false))
        #expect(try cluster.heartbeat(1, fence: true).isFenced)
        #expect(
            try cluster.heartbeat(1)
                == BrokerHeartbeatReply(isCaughtUp: true, isFenced: false, shouldShutDown: false))
        #expect(cluster.image.broker(1)?.isFenced == false)
    }

    @Test func `a fenced broker is unfenced only after it has replayed the record that fenced it`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        try cluster.create("t", [[1, 2]])
        let before: Offset = cluster.nextOffset - 1
        try cluster.heartbeat(1, fence: true)
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
        let fence: Offset = cluster.nextOffset - 1
        #expect(try cluster.heartbeat(1, offset: before).isFenced)
        #expect(try cluster.heartbeat(1, offset: fence - 1).isFenced)
        #expect(try !cluster.heartbeat(1, offset: fence).isFenced)
    }

    @Test
    func `after a failover a fenced broker is unfenced only once it has caught up with the log`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        try cluster.heartbeat(1, fence: true)
        let before: Offset = cluster.nextOffset - 2
        cluster.controller.resign()
        cluster.append(
            cluster.controller.becomeActive(term: 2, now: cluster.now, bootstrap: []))
        #expect(try cluster.heartbeat(1, offset: before).isFenced)
        #expect(try !cluster.heartbeat(1, offset: before + 1).isFenced)
    }

    @Test func `a broker that loses all log directories stays fenced until it registers again`()
        throws
    {
        var cluster = ControllerFixture()
        let request = cluster.request(1, directories: 2)
        try cluster.register(request)
        try cluster.heartbeat(1)
        try cluster.start([2])
        try cluster.create("t", [[1, 2]])
        #expect(try !cluster.heartbeat(1, offline: [request.directories[0]]).isFenced)
        #expect(try cluster.heartbeat(1, offline: request.directories).isFenced)
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
        let written = cluster.log.count
        for _ in 0..<3 { #expect(try cluster.heartbeat(1, offline: request.directories).isFenced) }
        #expect(cluster.log.count == written)
        cluster.controller.connectionLost(by: 1, wasClosed: true, now: cluster.now)
        try cluster.register(cluster.request(1, incarnation: 2, directories: 2))
        #expect(try !cluster.heartbeat(1).isFenced)
        #expect(cluster.violations == [])
    }

    @Test func `an unfenced broker is elected leader of its leaderless partitions`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        try cluster.create("t", [[1]])
        try cluster.heartbeat(1, fence: true)
        #expect(cluster.partition("t")?.line == "leader -1 isr 1")
        let epoch = cluster.partition("t")?.leaderEpoch
        try cluster.heartbeat(1)
        #expect(cluster.partition("t")?.line == "leader 1 isr 1")
        #expect(cluster.partition("t")?.leaderEpoch == epoch?.next)
    }

    @Test func `brokers whose sessions time out are fenced one at a time`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1, 2, 3])
        try cluster.create("t", [[1, 2, 3], [2, 3, 1]])
        let outcomes = try cluster.advanceTime(.seconds(2), alive: [3])
        #expect(outcomes == [.fenced(1), .fenced(2)])
        #expect(cluster.partition("t", 0)?.line == "leader 3 isr 3")
        #expect(cluster.partition("t", 1)?.line == "leader 3 isr 3")
        #expect(cluster.violations == [])
    }

    @Test func `an Apache Kafka broker is fenced after nine seconds without a heartbeat`() throws {
        var cluster = ControllerFixture()
        try cluster.register(cluster.request(1, isMartlet: false))
        try cluster.heartbeat(1)
        #expect(try cluster.advanceTime(.milliseconds(8_900)) == [])
        #expect(try cluster.advanceTime(.milliseconds(100)) == [.fenced(1)])
        #expect(cluster.controller.fencingCause(of: 1) == .heartbeatTimeout)
    }

    @Test func `a broker is fenced 300 ms after its connection closes unless it sends a heartbeat`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        cluster.controller.connectionLost(by: 1, wasClosed: true, now: cluster.now)
        cluster.controller.connectionLost(by: 2, wasClosed: true, now: cluster.now)
        #expect(try cluster.advanceTime(.milliseconds(300), alive: [2]) == [.fenced(1)])
        #expect(try cluster.advanceTime(.seconds(1), alive: [2]) == [])
    }

    @Test func `after a connection reset a broker is fenced only once its lease has expired`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        cluster.now = cluster.now + .milliseconds(200)
        try cluster.heartbeat(2)
        cluster.controller.connectionLost(by: 1, wasClosed: false, now: cluster.now)
        cluster.controller.connectionLost(by: 2, wasClosed: false, now: cluster.now)
        #expect(try cluster.advanceTime(.milliseconds(400)) == [])
        #expect(try cluster.advanceTime(.milliseconds(100)) == [.fenced(1)])
        #expect(try cluster.advanceTime(.milliseconds(100)) == [])
        #expect(try cluster.advanceTime(.milliseconds(100)) == [.fenced(2)])
    }

    @Test
    func `after a failover a Martlet broker has 500 ms to send a heartbeat and a Kafka broker 9 s`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        try cluster.register(cluster.request(3, isMartlet: false))
        try cluster.heartbeat(3)
        cluster.controller.resign()
        cluster.append(cluster.controller.becomeActive(term: 2, now: cluster.now, bootstrap: []))
        #expect(try cluster.advanceTime(.milliseconds(400), alive: [2]) == [])
        #expect(try cluster.advanceTime(.milliseconds(100), alive: [2]) == [.fenced(1)])
        #expect(try cluster.advanceTime(.seconds(8), alive: [2]) == [])
        #expect(try cluster.advanceTime(.seconds(1), alive: [2]) == [.fenced(3)])
    }

    @Test func `a broker colocated with the failed controller is fenced sooner than other brokers`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2, 3])
        cluster.controller.resign()
        let lost = cluster.now
        cluster.now = cluster.now + .milliseconds(200)
        cluster.append(cluster.controller.becomeActive(term: 2, now: cluster.now, bootstrap: []))
        cluster.controller.previousControllerLost(1, since: lost, now: cluster.now)
        // The 300 ms grace period would end in 100 ms, but the broker gets 150 ms to discover the new controller.
        #expect(try cluster.advanceTime(.milliseconds(100), alive: [2]) == [])
        #expect(try cluster.advanceTime(.milliseconds(50), alive: [2]) == [.fenced(1)])
        #expect(try cluster.advanceTime(.milliseconds(300), alive: [2]) == [])
        #expect(try cluster.advanceTime(.milliseconds(50), alive: [2]) == [.fenced(3)])
    }

    @Test func `after a controller resigns no broker is fenced before its last lease has expired`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        cluster.controller.resign()
        let resigned = cluster.now
        cluster.now = cluster.now + .milliseconds(10)
        cluster.append(cluster.controller.becomeActive(term: 2, now: cluster.now, bootstrap: []))
        cluster.controller.previousControllerResigned(at: resigned)
        #expect(try cluster.advanceTime(.milliseconds(680), alive: [2]) == [])
        #expect(try cluster.advanceTime(.milliseconds(10), alive: [2]) == [.fenced(1)])
    }

    @Test
    func `a broker colocated with the failed controller stays unfenced if it sends a heartbeat`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        cluster.controller.resign()
        cluster.append(cluster.controller.becomeActive(term: 2, now: cluster.now, bootstrap: []))
        cluster.controller.previousControllerLost(1, since: cluster.now, now: cluster.now)
        #expect(try cluster.advanceTime(.milliseconds(250)) == [])
        try cluster.heartbeat(1)
        #expect(try cluster.advanceTime(.seconds(1), alive: [1]).contains(.fenced(1)) == false)
    }

    @Test func `a pause of the controller's own process does not fence live brokers`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        cluster.now = cluster.now + .seconds(30)
        let now = cluster.now
        #expect(
            cluster.applyResult(cluster.controller.deadlineReached(now: now, date: cluster.date))
                == .nothing)
        #expect(try cluster.advanceTime(.milliseconds(500), alive: [1]) == [.fenced(2)])
    }

    @Test
    func `a controlled shutdown completes once all other brokers have seen the leader changes`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2, 3])
        try cluster.create("t", [[1, 2, 3]])
        let first = try cluster.heartbeat(1, shutdown: true)
        #expect(
            first == BrokerHeartbeatReply(isCaughtUp: true, isFenced: false, shouldShutDown: false))
        #expect(cluster.partition("t")?.line == "leader 2 isr 2,3")
        // All other brokers must first replay the leader change.
        #expect(try cluster.heartbeat(1, shutdown: true).shouldShutDown == false)
        try cluster.heartbeat(2)
        #expect(try cluster.heartbeat(1, shutdown: true).shouldShutDown == false)
        try cluster.heartbeat(3)
        #expect(
            try cluster.heartbeat(1, shutdown: true)
                == BrokerHeartbeatReply(isCaughtUp: true, isFenced: true, shouldShutDown: true))
        #expect(cluster.image.broker(1)?.isFenced == true)
    }

    @Test func `a broker that is fenced or leads no partition may shut down immediately`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        #expect(try cluster.heartbeat(1, shutdown: true).shouldShutDown)
        try cluster.heartbeat(2, fence: true)
        #expect(try cluster.heartbeat(2, shutdown: true).shouldShutDown)
    }

    @Test func `a broker leaves the ISR of only the partitions in its failed log directory`() throws
    {
        var cluster = ControllerFixture()
        try cluster.register(cluster.request(1, directories: 2))
        try cluster.heartbeat(1)
        try cluster.start([2])
        let a = try cluster.create("a", [[1, 2]])
        let b = try cluster.create("b", [[1, 2]])
        #expect(
            cluster.partition("a")?.directories == [.unassigned, ControllerFixture.directory(2)])
        let epoch = try #require(cluster.image.broker(1)?.epoch)
        let codes = cluster.applyResult(
            try cluster.controller.assignReplicas(
                [
                    DirectoryAssignment(
                        directory: ControllerFixture.directory(1, 0), key: PartitionKey(a, 0)),
                    DirectoryAssignment(
                        directory: ControllerFixture.directory(1, 1), key: PartitionKey(b, 0)),
                    DirectoryAssignment(
                        directory: ControllerFixture.directory(1, 1), key: PartitionKey(b, 7)),
                    DirectoryAssignment(
                        directory: ControllerFixture.directory(1, 1), key: PartitionKey(.zero, 0)),
                ], by: 1, epoch: epoch))
        #expect(codes == [.none, .none, .unknownTopicOrPartition, .unknownTopicId])
        try cluster.heartbeat(1, offline: [ControllerFixture.directory(1, 1)])
        #expect(cluster.partition("a")?.line == "leader 1 isr 1,2")
        #expect(cluster.partition("b")?.line == "leader 2 isr 2")
        #expect(cluster.image.broker(1)?.directories == [ControllerFixture.directory(1, 0)])
        // Losing the last directory fences the broker.
        #expect(try cluster.heartbeat(1, offline: [ControllerFixture.directory(1, 0)]).isFenced)
        #expect(cluster.partition("a")?.line == "leader 2 isr 2")
        #expect(cluster.violations == [])
    }

    @Test func `a heartbeat with the wrong broker epoch fails with STALE_BROKER_EPOCH`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1])
        let heartbeat = BrokerHeartbeat(broker: 1, epoch: 999, metadataOffset: 9)
        #expect(
            rejection { _ = try cluster.controller.heartbeat(heartbeat, now: cluster.now) }
                == .staleBrokerEpoch)
    }
}

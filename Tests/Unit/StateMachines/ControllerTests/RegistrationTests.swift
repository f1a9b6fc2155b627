import InternalRecords
import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Broker registration")
struct RegistrationTests {
    @Test
    func `a newly registered broker is fenced, and its epoch is its registration record's offset`()
        throws
    {
        var cluster = ControllerFixture()
        let offset = cluster.nextOffset
        let epoch = try cluster.register(cluster.request(1))
        #expect(epoch.rawValue == offset.rawValue)
        #expect(cluster.image.broker(1)?.isFenced == true)
        #expect(cluster.image.broker(1)?.isMartlet == true)
    }

    @Test func `a registration with an invalid cluster id, directories or features is rejected`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.register(cluster.request(2))
        let cases: [(ErrorCode, (inout BrokerRegistrationParams) -> Void)] = [
            (.inconsistentClusterId, { $0.clusterID = "other" }),
            (.invalidRegistration, { $0.directories = [] }),
            (.invalidRegistration, { $0.directories += $0.directories }),
            (.invalidRegistration, { $0.directories = [.migrating] }),
            (.invalidRegistration, { $0.directories = [ControllerFixture.directory(2)] }),
            (.unsupportedVersion, { $0.features = [FeatureRange("metadata.version", 7...29)] }),
            (.invalidRegistration, { $0.features = [] }),
        ]
        for (code, spoil) in cases {
            var request = cluster.request(1)
            spoil(&request)
            #expect(
                rejection {
                    _ = try cluster.controller.registerBroker(
                        request, nextOffset: cluster.nextOffset, now: cluster.now)
                } == code)
        }
        #expect(cluster.image.broker(1) == nil)
    }

    @Test func `registering the same incarnation again keeps the broker's epoch and fencing state`()
        throws
    {
        var cluster = ControllerFixture()
        let epoch = try cluster.register(cluster.request(1))
        try cluster.heartbeat(1)
        var again = cluster.request(1)
        again.rack = "r9"
        #expect(try cluster.register(again) == epoch)
        #expect(cluster.image.broker(1)?.isFenced == false)
        #expect(cluster.image.broker(1)?.rack == "r9")
    }

    @Test func `a restarted broker cannot register until its previous session has expired`() throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1])
        let other = cluster.request(1, incarnation: 2)
        #expect(rejection { try cluster.register(other) } == .duplicateBrokerRegistration)
        cluster.now = cluster.now + .milliseconds(1_999)
        #expect(rejection { try cluster.register(other) } == .duplicateBrokerRegistration)
        cluster.now = cluster.now + .milliseconds(1)
        #expect(rejection { try cluster.register(other) } == nil)
        #expect(cluster.image.broker(1)?.isFenced == true)
    }

    @Test
    func `a restarted broker can register immediately once its old connection is lost`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1])
        cluster.controller.connectionLost(by: 1, wasClosed: true, now: cluster.now)
        #expect(rejection { try cluster.register(cluster.request(1, incarnation: 2)) } == nil)
    }

    @Test func `a restarted broker can register while its old process is in controlled shutdown`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        try cluster.create("t", [[1, 2]])
        try cluster.heartbeat(1, shutdown: true)
        #expect(cluster.image.broker(1)?.isInControlledShutdown == true)
        #expect(rejection { try cluster.register(cluster.request(1, incarnation: 2)) } == nil)
        #expect(cluster.image.broker(1)?.isInControlledShutdown == false)
    }

    @Test func `registering after an unclean shutdown removes the broker from the ISR and ELR`()
        throws
    {
        var cluster = ControllerFixture(elr: true)
        try cluster.start([1, 2, 3])
        try cluster.create("t", [[1, 2, 3]], configs: [("min.insync.replicas", "3")])
        try cluster.alter("t", isr: [1, 3])
        #expect(cluster.partition("t")?.line == "leader 1 isr 1,3 elr 2")
        cluster.controller.connectionLost(by: 2, wasClosed: true, now: cluster.now)
        cluster.controller.connectionLost(by: 3, wasClosed: true, now: cluster.now)
        try cluster.register(cluster.request(2, incarnation: 2))
        #expect(cluster.partition("t")?.line == "leader 1 isr 1,3")
        // A broker that reports its previous epoch is only fenced, so it stays eligible.
        let epoch = try #require(cluster.image.broker(3)?.epoch)
        try cluster.register(cluster.request(3, incarnation: 2, previousEpoch: epoch))
        #expect(cluster.partition("t")?.line == "leader 1 isr 1 elr 3")
        #expect(cluster.violations == [])
    }

    @Test
    func `a broker with a replaced disk leaves the ISR and its replicas move to the new disk`()
        throws
    {
        var cluster = ControllerFixture(elr: true)
        try cluster.start([1, 2])
        try cluster.create("t", [[1, 2]])
        try cluster.create("alone", [[2]])
        cluster.controller.connectionLost(by: 2, wasClosed: true, now: cluster.now)
        let epoch = try #require(cluster.image.broker(2)?.epoch)
        // This applies even if the broker reports its previous epoch.
        var request = cluster.request(2, incarnation: 2, previousEpoch: epoch)
        request.directories = [ControllerFixture.directory(2, 7)]
        try cluster.register(request)
        #expect(cluster.partition("t")?.line == "leader 1 isr 1")
        #expect(cluster.partition("t")?.directory(on: 2) == ControllerFixture.directory(2, 7))
        #expect(cluster.partition("t")?.directory(on: 1) == ControllerFixture.directory(1))
        #expect(cluster.partition("alone")?.leader == nil)
        try cluster.heartbeat(2)
        #expect(cluster.partition("alone")?.leader == nil)
        #expect(cluster.violations == [])
    }

    @Test
    func `a partition stays leaderless if its last in-sync replica returns with a replaced disk`()
        throws
    {
        var cluster = ControllerFixture(elr: false)
        try cluster.start([1, 2])
        try cluster.create("alone", [[2]])
        cluster.controller.connectionLost(by: 2, wasClosed: true, now: cluster.now)
        var request = cluster.request(2, incarnation: 2)
        request.directories = [ControllerFixture.directory(2, 7)]
        try cluster.register(request)
        try cluster.heartbeat(2)
        #expect(cluster.partition("alone")?.leader == nil)
        #expect(cluster.partition("alone")?.directory(on: 2) == ControllerFixture.directory(2))
        #expect(cluster.violations == [])
    }

    @Test(arguments: [true, false])
    func `the last in-sync replica leads when its broker reports it under a new directory id`(
        elr: Bool
    ) throws {
        var cluster = ControllerFixture(elr: elr)
        try cluster.start([1, 2])
        let id = try cluster.create("alone", [[2]])
        cluster.controller.connectionLost(by: 2, wasClosed: true, now: cluster.now)
        var request = cluster.request(2, incarnation: 2)
        request.directories = [ControllerFixture.directory(2, 7)]
        try cluster.register(request)
        try cluster.heartbeat(2)
        let assignment = DirectoryAssignment(
            directory: request.directories[0], key: PartitionKey(id, 0))
        let epoch = try #require(cluster.image.broker(2)?.epoch)
        _ = cluster.applyResult(
            try cluster.controller.assignReplicas([assignment], by: 2, epoch: epoch))
        #expect(cluster.partition("alone")?.leader == 2)
        #expect(cluster.violations == [])
    }

    @Test
    func
        `the last known leader's replica is assigned to its new disk only after a leader is elected`()
        throws
    {
        var cluster = ControllerFixture(elr: true)
        try cluster.start([1, 2])
        try cluster.create("t", [[1, 2]], configs: [("min.insync.replicas", "2")])
        try cluster.heartbeat(2, fence: true)
        try cluster.heartbeat(1, fence: true)
        cluster.controller.connectionLost(by: 1, wasClosed: true, now: cluster.now)
        #expect(cluster.partition("t")?.lastKnownELR == [1])
        var request = cluster.request(1, incarnation: 2)
        request.directories = [ControllerFixture.directory(1, 7)]
        try cluster.register(request)
        #expect(cluster.partition("t")?.directory(on: 1) == ControllerFixture.directory(1))
        try cluster.heartbeat(1)
        #expect(cluster.partition("t")?.line == "leader -1 isr  elr 2")
        try cluster.heartbeat(2)
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
        #expect(cluster.partition("t")?.directory(on: 1) == ControllerFixture.directory(1, 7))
        #expect(cluster.violations == [])
    }

    @Test func `a replica in an offline directory is not moved to the broker's other directories`()
        throws
    {
        var cluster = ControllerFixture(elr: true)
        try cluster.start([1, 3, 4])
        var request = cluster.request(2, directories: 2)
        let failing = request.directories[1]
        try cluster.register(request)
        try cluster.heartbeat(2)
        let id = try cluster.create(
            "t", [[1, 2, 3, 4]], configs: [("min.insync.replicas", "3")])
        let epoch = try #require(cluster.image.broker(2)?.epoch)
        _ = cluster.applyResult(
            try cluster.controller.assignReplicas(
                [DirectoryAssignment(directory: failing, key: PartitionKey(id, 0))], by: 2,
                epoch: epoch))
        try cluster.heartbeat(4, fence: true)
        try cluster.heartbeat(2, offline: [failing])
        #expect(cluster.partition("t")?.line == "leader 1 isr 1,3 elr 2")
        // The ISR recovers without broker 2. A replica in a missing directory would be moved at this point.
        try cluster.heartbeat(4)
        #expect(try cluster.alter("t", isr: [1, 3, 4]) == .none)
        #expect(cluster.partition("t")?.line == "leader 1 isr 1,3,4")
        #expect(cluster.partition("t")?.directory(on: 2) == failing)
        // The replica also stays in place when the broker restarts with both directories.
        request.incarnationID = UUID(high: 2, low: 2)
        cluster.controller.connectionLost(by: 2, wasClosed: true, now: cluster.now)
        try cluster.register(request)
        #expect(cluster.partition("t")?.directory(on: 2) == failing)
        #expect(cluster.violations == [])
    }

    @Test
    func
        `a killed broker stays in the ELR only for topics that fsync before acknowledging`()
        throws
    {
        var cluster = ControllerFixture(elr: true)
        try cluster.start([1, 2, 3])
        try cluster.create("disk", [[1, 2, 3]], configs: [("min.insync.replicas", "3")])
        try cluster.create(
            "memory", [[1, 2, 3]],
            configs: [("flush.before.ack", "false"), ("min.insync.replicas", "3")])
        cluster.controller.connectionLost(by: 3, wasClosed: true, now: cluster.now)
        let epoch = try #require(cluster.image.broker(3)?.epoch)
        try cluster.register(cluster.request(3, incarnation: 2, previousEpoch: epoch))
        #expect(cluster.partition("disk")?.line == "leader 1 isr 1,2 elr 3")
        #expect(cluster.partition("memory")?.line == "leader 1 isr 1,2")
        #expect(cluster.violations == [])
    }

    /// The argument is the controller's own `log.flush.before.ack` value, which must not affect the result.
    @Test(arguments: ["true", "false"])
    func
        `whether a killed broker stays in the ELR depends on its flush config, not the controller's`(
            ownFile: String
        )
        throws
    {
        var cluster = ControllerFixture(fileSettings: ["log.flush.before.ack": ownFile], elr: true)
        try cluster.start([1, 2])
        var request = cluster.request(3)
        let name = "log.flush.before.ack"
        /// Kills and restarts broker 3, and returns the state of two topics. One of them sets `flush.before.ack=true`.
        func kill() throws -> [String] {
            try cluster.register(request)
            try cluster.heartbeat(3)
            for topic in ["plain", "disk"] {
                if cluster.partition(Identifier(topic)) == nil {
                    let own = topic == "disk" ? [("flush.before.ack", "true")] : []
                    try cluster.create(
                        Identifier(topic), [[1, 2, 3]],
                        configs: own + [("min.insync.replicas", "3")])
                }
                try cluster.alter(Identifier(topic), isr: [1, 2, 3])
            }
            cluster.controller.connectionLost(by: 3, wasClosed: true, now: cluster.now)
            request.previousEpoch = try #require(cluster.image.broker(3)?.epoch)
            request.incarnationID = UUID(high: 3, low: request.incarnationID.low + 1)
            try cluster.register(request)
            return ["plain", "disk"].compactMap { cluster.partition($0)?.line }
        }
        let (retained, lost) = ("leader 1 isr 1,2 elr 3", "leader 1 isr 1,2")
        #expect(try kill() == [retained, retained])
        request.features.append(FeatureRange(FeatureName.martletMemory, 0...1))
        #expect(try kill() == [lost, retained])
        cluster.append([.config(ConfigRecord(.broker, "", name, "true"))])
        #expect(try kill() == [retained, retained])
        cluster.append([.config(ConfigRecord(.broker, "3", name, "false"))])
        #expect(try kill() == [lost, retained])
        #expect(cluster.violations == [])
    }

    @Test func `a cleanly stopped broker stays in the ELR even for topics that skip fsync`()
        throws
    {
        var cluster = ControllerFixture(elr: true)
        try cluster.start([1, 2, 3])
        try cluster.create(
            "memory", [[1, 2, 3]],
            configs: [("flush.before.ack", "false"), ("min.insync.replicas", "3")])
        let epoch = try #require(cluster.image.broker(3)?.epoch)
        var goodbye = BrokerHeartbeat(
            broker: 3, epoch: epoch, metadataOffset: cluster.nextOffset - 1)
        goodbye.wantsShutdown = true
        cluster.applyResult(try cluster.controller.heartbeat(goodbye, now: cluster.now))
        #expect(cluster.partition("memory")?.line == "leader 1 isr 1,2 elr 3")
        try cluster.register(cluster.request(3, incarnation: 2, previousEpoch: epoch))
        #expect(cluster.partition("memory")?.line == "leader 1 isr 1,2 elr 3")
    }

    @Test func `unregistering a broker moves its leaderships and rejects its heartbeats`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        try cluster.create("t", [[1, 2]])
        cluster.applyResult(try cluster.controller.unregisterBroker(1))
        #expect(cluster.image.broker(1) == nil)
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
        #expect(
            rejection { _ = try cluster.controller.unregisterBroker(1) } == .brokerIdNotRegistered)
        let heartbeat = BrokerHeartbeat(broker: 1, epoch: 3, metadataOffset: 9)
        #expect(
            rejection { _ = try cluster.controller.heartbeat(heartbeat, now: cluster.now) }
                == .staleBrokerEpoch)
    }

    /// After unregistration, the controller no longer has the broker's previous epoch, so it cannot verify a clean
    /// shutdown.
    @Test func `a broker that registers again after being unregistered is removed from the ELR`()
        throws
    {
        var cluster = ControllerFixture(elr: true)
        try cluster.start([1, 2])
        try cluster.create("t", [[2, 1]], configs: [("min.insync.replicas", "2")])
        try cluster.heartbeat(1, fence: true)
        let epoch = try #require(cluster.image.broker(1)?.epoch)
        cluster.applyResult(try cluster.controller.unregisterBroker(1))
        try cluster.heartbeat(2, fence: true)
        #expect(cluster.partition("t")?.line == "leader -1 isr  elr 2,1")
        try cluster.register(cluster.request(1, incarnation: 2, previousEpoch: epoch))
        try cluster.heartbeat(1)
        #expect(cluster.partition("t")?.line == "leader -1 isr  elr 2")
        try cluster.heartbeat(2)
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
        #expect(cluster.violations == [])
    }

    @Test func `the first election of a restored partition is clean`() throws {
        var cluster = ControllerFixture(elr: true)
        let id = UUID(high: 7, low: 7)
        let partition = PartitionRecord(
            partitionID: 0, topicID: id, replicas: [1, 2], isr: [1], leader: 1, leaderEpoch: 1_000,
            partitionEpoch: 0, directories: [1, 2].map { _ in DirectoryID.migrating.uuid })
        cluster.append([.topic(TopicRecord(name: "t", topicID: id)), .partition(partition)])
        try cluster.start([2])
        try cluster.register(cluster.request(1))
        #expect(cluster.partition("t")?.line == "leader -1 isr  elr 1")
        try cluster.heartbeat(1)
        #expect(cluster.partition("t")?.line == "leader 1 isr 1")
        #expect(cluster.partition("t")?.recoveryState != .recovering)
        #expect(cluster.violations == [])
    }

    @Test func `a controller registration is stored once and rejected for unsupported features`()
        throws
    {
        var cluster = ControllerFixture()
        var registration = ControllerRegistration(
            id: 100, incarnationID: UUID(high: 1, low: 1),
            endpoints: [Endpoint(listener: "CONTROLLER", host: "c", port: 9_093)],
            features: BootstrapRecords.supported)
        cluster.applyResult(try cluster.controller.registerController(registration))
        #expect(cluster.image.controller(100) == registration)
        #expect(try cluster.controller.registerController(registration).records.isEmpty)
        registration.features = [FeatureRange("metadata.version", 1...6)]
        #expect(
            rejection { _ = try cluster.controller.registerController(registration) }
                == .unsupportedVersion)
    }
}

import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

/// Elections among replicas whose brokers restarted uncleanly (decision 0138).
@Suite struct LogComparisonTests {
    /// A cluster of three brokers with one partition, in which all brokers have failed. Broker 3 was the last leader.
    private struct FailedCluster {
        var fixture: ControllerFixture
        private var incarnation: UInt64 = 1

        init(minInSync: Int = 2, elr: Bool = true, configs: [(String, String)] = []) throws {
            fixture = ControllerFixture(elr: elr)
            try fixture.start([1, 2, 3])
            try fixture.create(
                "t", [[1, 2, 3]], configs: [("min.insync.replicas", "\(minInSync)")] + configs)
            for broker: BrokerID in [1, 2, 3] { try fixture.heartbeat(broker, fence: true) }
        }

        var leader: BrokerID? { fixture.partition("t")?.leader }

        /// Restarts a broker. The broker responds to the controller's requests with `log`.
        mutating func restart(
            _ broker: BrokerID, log: Log?, isClean: Bool = false, hasPreviousEpoch: Bool = true
        ) throws {
            incarnation += 1
            let previous = hasPreviousEpoch ? fixture.image.broker(broker)?.epoch : nil
            var request = fixture.request(
                broker, incarnation: incarnation, previousEpoch: previous ?? .none)
            request.process = BrokerProcess(
                id: request.incarnationID, followsCleanShutdown: isClean)
            fixture.controller.connectionLost(by: broker, wasClosed: true, now: fixture.now)
            try fixture.register(request)
            try report(log, by: broker)
        }

        mutating func report(_ log: Log?, by broker: BrokerID, epochLag: Int32 = 0) throws {
            let requests = try fixture.heartbeat(broker).logEndRequests
            guard let log else { return }
            var heartbeat = BrokerHeartbeat(
                broker: broker, epoch: fixture.image.broker(broker)?.epoch ?? .none,
                metadataOffset: fixture.nextOffset - 1)
            heartbeat.logEnds = requests.map {
                log.end(
                    for: LogEndRequest(
                        key: $0.key, leaderEpoch: LeaderEpoch($0.leaderEpoch.rawValue - epochLag)))
            }
            let result = try fixture.controller.heartbeat(heartbeat, now: fixture.now)
            fixture.applyResult(result)
        }

        mutating func wait(_ seconds: Int, alive: [BrokerID]) throws {
            _ = try fixture.advanceTime(.seconds(seconds), alive: alive)
        }
    }

    /// A log, given by the end offset of each leader epoch.
    private struct Log {
        let ends: KeyValuePairs<Int32, Int64>
        var startOffset: Int64 = 0
        var highWatermark: Int64 = 0

        func end(for request: LogEndRequest) -> ReplicaLogEnd {
            ReplicaLogEnd(
                request: request, startOffset: Offset(startOffset),
                endOffset: Offset(ends.last?.value ?? startOffset),
                highWatermark: Offset(highWatermark),
                epochEnds: ends.map {
                    OffsetAndEpoch(offset: Offset($0.value), epoch: LeaderEpoch($0.key))
                })
        }
    }

    private var stale: Log { Log(ends: [0: 10]) }
    private var complete: Log { Log(ends: [0: 100]) }

    @Test func `a replica that stopped cleanly is elected at once and a killed replica is not`()
        throws
    {
        var cluster = try FailedCluster()
        try cluster.restart(3, log: stale)
        try cluster.wait(29, alive: [3])
        #expect(cluster.leader == nil)
        try cluster.restart(2, log: nil, isClean: true)
        #expect(cluster.leader == 2)
    }

    @Test func `the longest log is elected without delay when all replicas have reported`() throws {
        var cluster = try FailedCluster()
        try cluster.restart(2, log: Log(ends: [0: 120]))
        try cluster.restart(3, log: Log(ends: [0: 90, 1: 100]))
        #expect(cluster.leader == nil)
        try cluster.restart(1, log: stale)
        #expect(cluster.fixture.partition("t")?.line == "leader 3 isr 3 elr 2")
        #expect(cluster.fixture.violations == [])
    }

    @Test func `the longest available log is elected when the comparison times out`() throws {
        var cluster = try FailedCluster()
        try cluster.restart(2, log: stale)
        try cluster.restart(3, log: complete)
        try cluster.wait(29, alive: [2, 3])
        #expect(cluster.leader == nil)
        #expect(
            cluster.fixture.controller.takeLogComparisonProgress()?.waiting.missingBrokers == [1])
        try cluster.wait(1, alive: [2, 3])
        #expect(cluster.leader == 3)
    }

    @Test func `the comparison timeout does not run while no candidate is available`() throws {
        var cluster = try FailedCluster()
        try cluster.restart(3, log: stale)
        try cluster.wait(60, alive: [])
        try cluster.report(stale, by: 3)
        try cluster.wait(29, alive: [3])
        #expect(cluster.leader == nil)
    }

    @Test(arguments: [true, false])
    func `a replica outside the ELR is elected if its log extends the last leader's log`(elr: Bool)
        throws
    {
        var cluster = try FailedCluster(minInSync: 1, elr: elr)
        try cluster.restart(3, log: stale)
        try cluster.restart(1, log: Log(ends: [0: 50, 1: 100]), isClean: true)
        try cluster.restart(2, log: Log(ends: [0: 50]), isClean: true)
        #expect(cluster.fixture.partition("t")?.line == "leader 1 isr 1")
        #expect(cluster.fixture.partition("t")?.recoveryState == .recovered)
    }

    @Test(arguments: [(Int64(9), BrokerID(3)), (11, 1)])
    func `a diverged replica outside the ELR is elected only if its extra records are committed`(
        highWatermark: Int64, expected: BrokerID
    ) throws {
        var cluster = try FailedCluster(minInSync: 1)
        try cluster.restart(3, log: stale)
        try cluster.restart(1, log: Log(ends: [0: 9, 1: 20], highWatermark: highWatermark))
        try cluster.restart(2, log: Log(ends: [:]))
        #expect(cluster.leader == expected)
    }

    @Test(arguments: [(Int64(4), Int64(10), BrokerID(3)), (5, 10, 1), (4, 11, 1)])
    func `a replica that may have missed a deletion is elected only for committed records`(
        startOffset: Int64, highWatermark: Int64, expected: BrokerID
    ) throws {
        var cluster = try FailedCluster(minInSync: 1)
        try cluster.restart(3, log: Log(ends: [0: 10], startOffset: 5))
        try cluster.restart(
            1, log: Log(ends: [0: 20], startOffset: startOffset, highWatermark: highWatermark))
        try cluster.restart(2, log: Log(ends: [:]))
        #expect(cluster.leader == expected)
    }

    @Test func `a replica with records of the last leader is elected despite a lower log start`()
        throws
    {
        var cluster = try FailedCluster(minInSync: 1)
        try cluster.restart(3, log: Log(ends: [0: 10], startOffset: 5))
        try cluster.restart(1, log: Log(ends: [0: 10, 2: 20], startOffset: 4))
        try cluster.restart(2, log: Log(ends: [:]))
        #expect(cluster.leader == 1)
    }

    @Test(arguments: [(Int32(2), Int64(10), BrokerID(1)), (2, 8, 1), (1, 10, 3)])
    func `only a replica with records of the last leader wins against an emptied log`(
        epoch: Int32, startOffset: Int64, expected: BrokerID
    ) throws {
        var cluster = try FailedCluster(minInSync: 1)
        try cluster.restart(3, log: Log(ends: [:], startOffset: 10))
        try cluster.restart(
            1, log: Log(ends: [epoch: 20], startOffset: startOffset, highWatermark: 10))
        try cluster.restart(2, log: Log(ends: [:]))
        #expect(cluster.leader == expected)
    }

    @Test(arguments: [(Int32(2), Int64(10), BrokerID(1)), (2, 9, 3), (1, 10, 3)])
    func `a replica with records of the last leader wins if it starts at the candidate's end`(
        epoch: Int32, startOffset: Int64, expected: BrokerID
    ) throws {
        var cluster = try FailedCluster(minInSync: 1)
        try cluster.restart(3, log: stale)
        try cluster.restart(
            1, log: Log(ends: [epoch: 20], startOffset: startOffset, highWatermark: 10))
        try cluster.restart(2, log: Log(ends: [:]))
        #expect(cluster.leader == expected)
    }

    @Test func `a last known leader that lost its log is compared with the other replicas`() throws
    {
        var cluster = try FailedCluster(minInSync: 1)
        try cluster.restart(3, log: Log(ends: [:]), isClean: true, hasPreviousEpoch: false)
        try cluster.restart(1, log: stale)
        try cluster.restart(2, log: complete)
        #expect(cluster.leader == 2)
    }

    @Test func `a clean restart during the comparison does not make a stale log trusted`() throws {
        var cluster = try FailedCluster()
        try cluster.restart(3, log: stale)
        try cluster.fixture.heartbeat(3, shutdown: true)
        try cluster.restart(3, log: stale, isClean: true)
        #expect(cluster.leader == nil)
    }

    @Test func `a new controller requests the log ends again and restarts the timeout`() throws {
        var cluster = try FailedCluster()
        try cluster.restart(3, log: stale)
        try cluster.wait(20, alive: [3])
        cluster.fixture.controller.resign()
        _ = cluster.fixture.controller.becomeActive(
            term: 2, now: cluster.fixture.now, bootstrap: [])
        try cluster.wait(20, alive: [3])
        #expect(cluster.leader == nil)
        #expect(try cluster.fixture.heartbeat(3).logEndRequests.count == 1)
    }

    @Test func `a log end from an earlier leader epoch is ignored`() throws {
        var cluster = try FailedCluster()
        try cluster.restart(3, log: nil)
        try cluster.report(complete, by: 3, epochLag: 1)
        #expect(try cluster.fixture.heartbeat(3).logEndRequests.count == 1)
    }

    @Test func `a broker is trusted again after its replicas have joined the ISR`() throws {
        var cluster = try FailedCluster()
        try cluster.restart(3, log: stale)
        try cluster.restart(2, log: nil, isClean: true)
        try cluster.wait(2, alive: [2, 3])
        #expect(cluster.fixture.image.broker(3)?.hasUnverifiedLogs == true)
        try cluster.fixture.alter("t", isr: [2, 3])
        try cluster.wait(1, alive: [2, 3])
        for broker: BrokerID in [3, 2] { try cluster.fixture.heartbeat(broker, fence: true) }
        try cluster.fixture.heartbeat(3)
        #expect(cluster.leader == 3)
    }

    @Test func `a requested unclean election ends the wait and elects the longest log`() throws {
        var cluster = try FailedCluster()
        try cluster.restart(2, log: stale)
        try cluster.restart(3, log: complete)
        let result = cluster.fixture.controller.electLeaders(of: nil, isUnclean: true)
        cluster.fixture.applyResult(result)
        #expect(cluster.leader == 3)
    }

    @Test func `a topic that allows unclean elections does not wait for absent brokers`() throws {
        var cluster = try FailedCluster(configs: [("unclean.leader.election.enable", "true")])
        try cluster.restart(3, log: stale)
        #expect(cluster.leader == 3)
    }

    @Test func `the only replica of a partition is elected at once after a crash`() throws {
        var cluster = try FailedCluster()
        try cluster.fixture.heartbeat(1)
        try cluster.fixture.create("single", [[1]])
        try cluster.restart(1, log: nil)
        #expect(cluster.fixture.partition("single")?.leader == 1)
    }

    @Test func `a log that retention has emptied is compared by its end offset`() {
        let request = LogEndRequest(
            key: PartitionKey(TopicID(UUID(high: 1, low: 1)), 0), leaderEpoch: .zero)
        let emptied = ReplicaLogEnd(
            request: request, endOffset: Offset(100), highWatermark: Offset(100), epochEnds: [])
        #expect(emptied.isLonger(than: stale.end(for: request)))
        #expect(!stale.end(for: request).isLonger(than: emptied))
    }
}

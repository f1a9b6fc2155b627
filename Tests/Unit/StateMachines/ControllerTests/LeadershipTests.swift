import Configuration
import InternalRecords
import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Controller activation and resignation")
struct LeadershipTests {
    @Test func `a controller discards uncommitted changes when it resigns`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        try cluster.create("kept", [[1, 2]])
        let committed = cluster.image
        cluster.commitsImmediately = false
        try cluster.create("lost", [[1, 2]])
        #expect(cluster.controller.lastPendingOffset == cluster.nextOffset - Int64(1))
        #expect(cluster.controller.committedImage == committed)
        #expect(cluster.image.topicCount == 2)
        cluster.controller.resign()
        #expect(cluster.image == committed && !cluster.controller.isActive)
        #expect(cluster.controller.nextDeadline == nil)
    }

    @Test func `the committed metadata image contains only the records committed so far`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1])
        cluster.commitsImmediately = false
        try cluster.create("a", [[1]])
        let first = cluster.nextOffset - Int64(1)
        try cluster.create("b", [[1]])
        cluster.commit(through: first)
        #expect(cluster.controller.committedImage.topicCount == 1)
        cluster.commit()
        #expect(cluster.controller.committedImage == cluster.image)
        #expect(cluster.controller.lastPendingOffset == nil)
    }

    @Test func `a standby controller becomes active with the metadata image that it replayed`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2, 3])
        try cluster.create("t", [[1, 2, 3]], configs: [("min.insync.replicas", "2")])
        let settings = ControllerSettings(nodeID: 101, clusterID: "cluster", broker: .init())
        var standby = Controller(settings, seed: 9)
        let position = MetadataPosition(lastOffset: cluster.nextOffset - 1, term: 1, timestamp: 0)
        try standby.replayCommitted(cluster.log, endingAt: position)
        #expect(standby.image == cluster.image)
        let bootstrap = BootstrapRecords.standard
        #expect(standby.becomeActive(term: 2, now: .zero, bootstrap: bootstrap).isEmpty)
        #expect(standby.nextDeadline == .zero + .milliseconds(500))
    }

    @Test
    func `a new active controller aborts a metadata transaction left open by its predecessor`()
        throws
    {
        let settings = ControllerSettings(nodeID: 101, clusterID: "cluster", broker: .init())
        var controller = Controller(settings, seed: 9)
        var topic = TopicRecord()
        topic.name = "half"
        topic.topicID = UUID(high: 1, low: 1)
        let position = MetadataPosition(lastOffset: 3, term: 1, timestamp: 0)
        try controller.replayCommitted(
            BootstrapRecords.standard + [.beginTransaction(.init()), .topic(topic)],
            endingAt: position)
        let first = controller.becomeActive(term: 2, now: .zero, bootstrap: [])
        guard first.count == 1, case .abortTransaction = first[0] else {
            Issue.record("expected an abort record, got \(first)")
            return
        }
        #expect(controller.image.topicCount == 0)
    }

    @Test func `the first controller of a new cluster writes the bootstrap feature levels`() throws
    {
        let cluster = ControllerFixture(elr: true)
        #expect(cluster.image.metadataVersion == .defaultForNewCluster)
        #expect(cluster.image.hasEligibleLeaderReplicas)
        // The extra record is the cluster-wide min.insync.replicas.
        #expect(cluster.log.count == BootstrapRecords.levels.count + 1)
    }

    /// An invalid record in the metadata log would be replayed by every later controller.
    @Test
    func `the controller rejects metadata records that violate an invariant before appending them`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2, 3])
        let topic = try cluster.create("t", [[1, 2, 3]])
        try cluster.heartbeat(3, fence: true)
        func rejection(_ change: (inout PartitionChangeRecord) -> Void) -> String? {
            var record = PartitionChangeRecord()
            record.topicID = topic.uuid
            record.partitionID = 0
            change(&record)
            do {
                _ = try cluster.controller.check([.partitionChange(record)])
                return nil
            } catch {
                return error.code == .unknownServerError ? error.message : "\(error.code)"
            }
        }
        #expect(rejection { $0.isr = [1] } == nil)
        #expect(rejection { $0.isr = [2] }?.hasSuffix("leaderOutsideISR") == true)
        #expect(rejection { $0.isr = [1, 4] }?.hasSuffix("isrOutsideReplicas") == true)
        #expect(rejection { $0.isr = [1, 3] }?.hasSuffix("with a fenced broker") == true)
        #expect(rejection { $0.partitionID = 7 }?.contains("cannot be replayed") == true)
        #expect(cluster.partition("t")?.line == "leader 1 isr 1,2")
    }

    @Test func `the controller writes a no-op record when the metadata log is idle`() throws {
        var settings = ControllerSettings(nodeID: 1, clusterID: "cluster", broker: .init())
        settings.noOpInterval = .milliseconds(500)
        var controller = Controller(settings, seed: 1)
        _ = controller.becomeActive(term: 1, now: .zero, bootstrap: [])
        let due = try #require(controller.nextDeadline)
        #expect(due == .zero + .milliseconds(500))
        let result = controller.deadlineReached(now: due, date: 0)
        #expect(result.response == .noOp && result.records.count == 1)
        #expect(controller.nextDeadline == due + .milliseconds(500))
    }
}

@Suite("Controller under random failures")
struct RandomFailureTests {
    /// The test also checks that replaying the metadata log reproduces the controller's metadata image.
    @Test(arguments: 0..<40 as Range<UInt64>)
    func `partition invariants hold under random broker failures and admin operations`(seed: UInt64)
        throws
    {
        var random = PRNG(seed: seed)
        var cluster = ControllerFixture(seed: seed, elr: seed % 2 == 0)
        let brokers: [BrokerID] = [1, 2, 3, 4]
        try cluster.start(brokers, rack: { $0.rawValue % 2 == 0 ? "even" : nil })
        var incarnation: UInt64 = 2
        for number in 0..<4 {
            let topic = NewTopic(
                name: "t\(number)", partitions: 5, replicationFactor: 3,
                configs: [
                    ("min.insync.replicas", "\(1 + number % 3)"),
                    ("unclean.leader.election.enable", number == 3 ? "true" : "false"),
                ])
            cluster.applyResult(cluster.controller.createTopics([topic], validateOnly: false))
        }
        for _ in 0..<250 {
            let broker = brokers[random.nextInt(brokers.count)]
            switch random.nextInt(15) {
            case 0: try cluster.heartbeat(broker, fence: true)
            case 1, 2, 3: try cluster.heartbeat(broker)
            case 4: try cluster.heartbeat(broker, shutdown: true)
            case 5:
                cluster.controller.connectionLost(by: broker, wasClosed: true, now: cluster.now)
                let epoch = cluster.image.broker(broker)?.epoch ?? .none
                let request = cluster.request(
                    broker, incarnation: incarnation, directories: 2,
                    previousEpoch: random.nextInt(2) == 0 ? epoch : .none)
                try register(request, in: &cluster)
                incarnation += 1
            case 6, 7, 8: try alterRandomISR(&cluster, &random)
            case 9:
                _ = try cluster.advanceTime(
                    .milliseconds(100 + Int(random.nextInt(3)) * 1_000), alive: [broker])
            case 10:
                cluster.applyResult(
                    cluster.controller.electLeaders(of: nil, isUnclean: random.nextInt(4) == 0))
            case 11, 12: reassignRandomPartition(among: brokers, &cluster, &random)
            case 13:
                cluster.applyResult(try cluster.controller.unregisterBroker(broker))
                try cluster.register(
                    cluster.request(broker, incarnation: incarnation, directories: 2))
                incarnation += 1
            default:
                try cluster.heartbeat(
                    broker,
                    offline: [ControllerFixture.directory(broker, UInt64(random.nextInt(2)))])
            }
            #expect(cluster.violations == [])
        }
        var replayed = MetadataImage()
        for record in cluster.log { try replayed.apply(record) }
        replayed.advance(to: cluster.image.position)
        #expect(replayed == cluster.image)
    }

    /// Registers a restarted broker. If the controller waits for silent brokers, one retry after that wait must
    /// succeed.
    private func register(_ request: BrokerRegistrationParams, in cluster: inout ControllerFixture)
        throws
    {
        guard let error = rejection({ try cluster.register(request) }) else { return }
        #expect(error == .brokerNotAvailable)
        _ = try cluster.advanceTime(.seconds(3))
        try cluster.register(request)
    }

    /// Starts or cancels a reassignment of a random partition.
    private func reassignRandomPartition(
        among brokers: [BrokerID], _ cluster: inout ControllerFixture, _ random: inout PRNG
    ) {
        let place = TopicPartition("t\(random.nextInt(4))", Int32(random.nextInt(5)))
        let first = random.nextInt(brokers.count)
        let target = (0...random.nextInt(3)).map { brokers[(first + $0) % brokers.count] }
        let requested = ReassignmentRequest(place, to: random.nextInt(3) == 0 ? nil : target)
        cluster.applyResult(cluster.controller.reassign([requested], mayChangeFactor: true))
    }

    /// Sends an AlterPartition request with current epochs and a random ISR for a random partition.
    private func alterRandomISR(_ cluster: inout ControllerFixture, _ random: inout PRNG) throws {
        let topic: Identifier = "t\(random.nextInt(4))"
        let number = Int32(random.nextInt(5))
        guard let partition = cluster.partition(topic, number), let leader = partition.leader else {
            return
        }
        let others = partition.replicas.filter { $0 != leader && random.nextInt(2) == 0 }
        let isRecovering = partition.recoveryState == .recovering && random.nextInt(2) == 0
        try cluster.alter(
            topic, number, isr: [leader] + (isRecovering ? [] : others),
            recovery: isRecovering ? 1 : 0)
    }
}

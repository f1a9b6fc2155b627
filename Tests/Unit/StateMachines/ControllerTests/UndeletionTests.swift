import InternalRecords
import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Deleted topics")
struct UndeletionTests {
    private var cluster = ControllerFixture(elr: true)
    private var id = TopicID.zero

    /// Creates and deletes the topic `t`, which has one partition on the brokers 1, 2 and 3.
    private mutating func deleteTopic(
        isr: [BrokerID]? = nil, configs: [(String, String)] = [("retention.ms", "5")]
    ) throws {
        try cluster.start([1, 2, 3])
        id = try cluster.create("t", [[1, 2, 3]], configs: configs)
        if let isr { try cluster.alter("t", isr: isr) }
        let result = try cluster.controller.deleteTopics([.id(id)], at: cluster.date)
        cluster.applyResult(result)
    }

    private mutating func undelete(as name: Identifier? = nil, allowsDataLoss: Bool = false) throws
    {
        let request = TopicUndeletion(id: id, newName: name, allowsDataLoss: allowsDataLoss)
        let result = try cluster.controller.undeleteTopic(request, at: cluster.date)
        cluster.applyResult(result)
    }

    /// Sends the reports of brokers whose logs end at the given offsets, and lets the controller's timer fire.
    private mutating func report(_ ends: [(broker: BrokerID, end: Int64)], start: Int64 = 0) throws
    {
        for (broker, end) in ends {
            let epoch = try #require(cluster.image.broker(broker)?.epoch)
            let attempt = cluster.image.deletedTopic(id)?.attemptInProgress?.number ?? 0
            var copy = DeletedTopicReport.PartitionCopy(
                index: 0, endOffset: end, highWatermark: max(end, 0), lastEpoch: end > 0 ? 0 : -1)
            copy.startOffset = start
            let copies = DeletedTopicReport.TopicCopies(
                topicID: id.uuid, attempt: attempt, brokerEpoch: epoch.rawValue, partitions: [copy])
            let result = try cluster.controller.reportDeletedTopics(
                DeletedTopicReport(topics: [copies]), by: broker, epoch: epoch)
            cluster.applyResult(result)
        }
        _ = try cluster.advanceTime(.milliseconds(100), alive: [1, 2, 3])
    }

    private var phase: RestorePhase? { cluster.image.deletedTopic(id)?.restore?.phase }

    @Test
    mutating func `the topic is created with its configs after all active replicas have reported`()
        throws
    {
        try deleteTopic()
        try undelete()
        try report([(1, 10), (2, 10)])
        #expect(cluster.partition("t") == nil)
        let recreation = rejection { try cluster.create("t", [[1]]) }
        #expect(recreation == .topicAlreadyExists)
        try report([(3, 10)])
        #expect(cluster.partition("t")?.line == "leader 1 isr 1,2,3")
        #expect(cluster.partition("t")?.leaderEpoch == LeaderEpoch(1))
        #expect(cluster.image.topicID(named: "t") == id)
        #expect(cluster.image.config("retention.ms", of: ConfigResource(.topic, "t")) == "5")
        #expect(cluster.controller.listDeletedTopics().isEmpty)
    }

    @Test(arguments: [Int64(-1), 0, 9])
    mutating func `a replica with a lost, empty or shorter log is not in the restored ISR`(
        end: Int64
    )
        throws
    {
        try deleteTopic()
        try undelete(as: "u")
        try report([(1, end), (2, 10), (3, 10)])
        #expect(cluster.partition("u")?.line == "leader 2 isr 2,3")
        #expect(cluster.image.topicID(named: "u") != id)
    }

    @Test mutating func `a replica that has missed DeleteRecords is not in the restored ISR`()
        throws
    {
        try deleteTopic(isr: [1, 2])
        try undelete()
        try report([(3, 10)], start: 0)
        try report([(1, 10)], start: 4)
        // The retention of this replica is ahead of the retention of the other in-sync replica.
        try report([(2, 10)], start: 6)
        #expect(cluster.partition("t")?.line == "leader 2 isr 1,2")
    }

    @Test(arguments: [Identifier("t"), "u"])
    mutating func `a mirrored topic returns to its mirror only under its own name`(name: Identifier)
        throws
    {
        try cluster.start([1, 2, 3])
        id = try cluster.create("t", [[1, 2, 3]])
        let state = MirroredTopicState(
            mirrorName: "dr", phaseCode: MirrorPhase.switching.rawValue, sourceClusterID: "a",
            hasCut: true, isInCut: true, partitions: [.init(endOffset: 7)])
        let change = ClusterMirrorChange(
            mirrorName: "dr", definition: ClusterMirrorDefinition(sourceClusterID: "a").encoded(),
            cutTimeMs: 50, topics: [.init(name: "t", topicID: id.uuid, state: state.encoded())])
        let started = try cluster.controller.changeClusterMirror(change)
        cluster.applyResult(started)
        let deletion = try cluster.controller.deleteTopics([.id(id)], at: cluster.date)
        cluster.applyResult(deletion)
        #expect(cluster.image.clusterMirror("dr")?.topics.isEmpty == true)
        try undelete(as: name)
        try report([(1, 10), (2, 10), (3, 10)])
        var draft = cluster.controller.draft
        draft.removeState(ofDeletedTopic: id)
        var expected = state
        (expected.phase, expected.isInCut, expected.cutTimeMs) = (.mirroring, false, 50)
        let states = draft.image.clusterMirror("dr")?.topics.map(\.state)
        #expect(states == (name == "t" ? [expected] : []))
        #expect(draft.image.clusterMirrorResources.count == (name == "t" ? 2 : 1))
    }

    @Test mutating func `an out-of-sync replica leads only if the request allows data loss`() throws
    {
        try deleteTopic(isr: [1, 2])
        try report([(1, 10), (2, 10), (3, 4)])
        try undelete()
        try report([(1, 0), (2, -1), (3, 4)])
        #expect(phase == .failed && cluster.partition("t") == nil)
        #expect(cluster.controller.listDeletedTopics().first?.incompletePartitions == [0])
        try undelete(allowsDataLoss: true)
        try report([(1, 0), (2, -1), (3, 4)])
        #expect(cluster.partition("t")?.line == "leader 3 isr 3")
    }

    @Test mutating func `a topic is no longer listed when all replicas have released it`() throws {
        try deleteTopic()
        try report([(1, -1), (2, -1)])
        #expect(cluster.controller.listDeletedTopics().count == 1)
        try report([(3, -1)])
        #expect(!cluster.image.hasDeletedTopics)
    }

    @Test mutating func `undeletion is refused while a broker runs Apache Kafka`() throws {
        try deleteTopic()
        let request = cluster.request(4, isMartlet: false)
        try cluster.register(request)
        let code = rejection { try undelete() }
        #expect(code == .policyViolation)
    }

    @Test mutating func `a metadata snapshot preserves a deleted topic`() throws {
        try deleteTopic()
        var restored = MetadataImage()
        for record in cluster.image.snapshot() { try restored.apply(record) }
        #expect(restored.deletedTopic(id)?.partitions(on: 2) == [0])
    }

    @Test mutating func `a deleted topic expires after the retention period`() throws {
        cluster = ControllerFixture(fileSettings: ["deleted.topic.retention.ms": "3000"])
        try deleteTopic()
        let early = try cluster.advanceTime(.seconds(2), alive: [1, 2, 3])
        let late = try cluster.advanceTime(.seconds(3), alive: [1, 2, 3])
        #expect(early.isEmpty && late == [.deletedTopicsExpired(count: 1)])
        #expect(!cluster.image.hasDeletedTopics)
    }

    @Test mutating func `a deleted topic does not expire until a quorum recovery is confirmed`()
        throws
    {
        cluster = ControllerFixture(fileSettings: ["deleted.topic.retention.ms": "3000"])
        try deleteTopic()
        cluster.append([.config(ConfigRecord(.broker, "", DeletionHold.configName, "*,1,2,3"))])
        let held = try cluster.advanceTime(.seconds(5), alive: [1, 2, 3])
        cluster.append([.config(ConfigRecord(.broker, "", DeletionHold.configName, "3"))])
        let confirmed = try cluster.advanceTime(.seconds(2), alive: [1, 2, 3])
        #expect(held.isEmpty && confirmed == [.deletedTopicsExpired(count: 1)])
    }

    @Test mutating func `a legacy AlterConfigs request does not confirm a quorum recovery`() throws
    {
        try cluster.start([1, 2, 3])
        cluster.append([.config(ConfigRecord(.broker, "", DeletionHold.configName, "*"))])
        let configs: [(name: String, value: String?)] = [
            ("log.retention.ms", "5000"), ("min.insync.replicas", "1"),
        ]
        let result = cluster.controller.replaceConfigs(
            [(ConfigResource(.broker, ""), configs)], validateOnly: false)
        cluster.applyResult(result)
        #expect(cluster.image.clusterConfig("log.retention.ms") == "5000")
        #expect(cluster.image.deletionHold.coversAllNodes)
    }

    @Test mutating func `a topic that sets a file deletion delay is not retained`() throws {
        try deleteTopic(configs: [("file.delete.delay.ms", "10")])
        #expect(cluster.image.topicCount == 0 && !cluster.image.hasDeletedTopics)
    }

    @Test mutating func `a protected topic is not deleted`() throws {
        try deleteTopic(configs: [("deletion.protection.enable", "true")])
        #expect(cluster.image.topicCount == 1 && !cluster.image.hasDeletedTopics)
    }

    @Test mutating func `a layout that exceeds one config value is stored in several values`()
        throws
    {
        try cluster.start([1, 2, 3])
        id = try cluster.create("t", Array(repeating: [1, 2, 3], count: 1_000))
        let result = try cluster.controller.deleteTopics([.id(id)], at: cluster.date)
        cluster.applyResult(result)
        #expect(cluster.image.config("layout.1", of: ConfigResource(deletedTopic: id)) != nil)
        #expect(cluster.image.deletedTopic(id)?.partitions(on: 1).count == 1_000)
    }
}

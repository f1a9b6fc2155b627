import BackupCore
import Controller
import InternalRecords
import Metadata
import MirrorCore
import Model
import TestSupport
import Testing

/// Tests of the planner together with the controller that applies its changes.
struct MirrorPlannerTests {
    private func failure(_ body: () throws -> Void) -> String {
        do { try body() } catch { return (error as? ControllerError)?.message ?? "\(error)" }
        return ""
    }

    private func started(_ properties: [String: String] = [:]) throws -> MirrorFixture {
        var fixture = try MirrorFixture(properties)
        try fixture.start()
        return fixture
    }

    private func withLocalTopic() throws -> MirrorFixture {
        var fixture = try MirrorFixture()
        let result = fixture.controller.createTopics(
            [NewTopic(name: "orders", partitions: 1)], validateOnly: false)
        try fixture.apply(result)
        return fixture
    }

    /// Returns the configs of a source topic that is or was a mirror of this cluster's topic.
    private func mirrorOfLocalTopic(_ fixture: MirrorFixture, phase: MirrorPhase)
        -> SourceTopicConfigs
    {
        var configs = SourceTopicConfigs()
        configs.mirrorState = MirroredTopicState(
            phaseCode: phase.rawValue, sourceClusterID: "destination",
            sourceTopicID: fixture.image.topicID(named: "orders")?.uuid ?? .zero,
            failoverEpoch: 1_100,
            partitions: [.init(endOffset: 40)])
        return configs
    }

    @Test func `the leader epoch stays above the source's epoch, also in new partitions`() throws {
        var fixture = try started()
        #expect(fixture.leaderEpoch == 107)
        #expect(try fixture.planner().follow(MirrorFixture.source(epoch: 97), configs: [:]) == nil)
        try fixture.submit(
            fixture.planner().follow(MirrorFixture.source(partitions: 2, epoch: 98), configs: [:]))
        let added = fixture.image.partition(TopicPartition("orders", 1))
        #expect(fixture.leaderEpoch == 198 && added?.leaderEpoch == 198)
    }

    @Test func `a cut that was derived before the failover began is rejected`() throws {
        var fixture = try started()
        try fixture.submit(fixture.cut(at: 10))
        let late = try fixture.cut(at: 20)
        try fixture.run(.stop)
        #expect(failure { try fixture.submit(late) }.contains("Another change"))
        #expect(try fixture.topic().state.partitions[0].endOffset == 10)
    }

    @Test func `an unchanged cut is stored once a minute`() throws {
        var fixture = try started()
        try fixture.submit(fixture.cut(at: 10))
        let stored = try [Timestamp(60_000), 60_001].map {
            try fixture.planner().isWorthStoring(fixture.cut(at: 10, time: $0))
        }
        #expect(stored == [false, true])
    }

    @Test func `a partition without a new cut keeps its cut, its time and its group offsets`()
        throws
    {
        var fixture = try started()
        try fixture.submit(fixture.cut(at: 10, groups: ["billing": 4], time: 100))
        try fixture.discover("other")
        var cut = MirrorCut()
        cut.partitions[TopicPartition("other", 0)] = .init(endOffset: 3, stableOffset: 3)
        cut.times["other"] = 9_000
        try fixture.submit(fixture.planner().store(cut, finishesSwitch: false))
        let (planner, topic) = (try fixture.planner(), try fixture.topic())
        #expect(planner.mirror.topics.map { planner.mirror.cutTime(of: $0.state) } == [100, 9_000])
        #expect(topic.state.partitions[0].endOffset == 10)
        #expect(fixture.image.mirroredGroupOffsets(of: topic.id).groups.count == 1)
        #expect(planner.olderCut(among: [topic])?.contains("Topic orders") == true)
    }

    @Test(arguments: [false, true])
    func `a cut keeps the stored offset of a missing group only if some groups could not be read`(
        lacksGroups: Bool
    ) throws {
        var fixture = try started()
        try fixture.submit(fixture.cut(at: 10, groups: ["billing": 4]))
        var cut = MirrorFixture.cut(at: 20)
        cut.lacksGroups = lacksGroups
        try fixture.submit(fixture.planner().store(cut, finishesSwitch: false))
        let groups = try fixture.image.mirroredGroupOffsets(of: fixture.topic().id).groups
        #expect(groups.isEmpty != lacksGroups)
    }

    @Test func `the coordinator adopts an existing topic only if that topic is empty`() throws {
        var fixture = try withLocalTopic()
        let (planner, source) = (
            try fixture.planner(), try #require(MirrorFixture.source()["orders"])
        )
        func discover(_ progress: MirrorProgress) throws -> ClusterMirrorChange {
            try planner.discover(
                .init("orders", source, .init()), progress: progress, defaultReplicationFactor: 1,
                now: 0)
        }
        let occupied = fixture.progress(.init(logEndOffset: 1))
        #expect(failure { _ = try discover(occupied) }.contains("already has other data"))
        #expect(failure { _ = try discover(MirrorProgress([]) { _ in nil }) }.contains("leaders"))
        let change = try discover(fixture.progress(.init()))
        try fixture.submit(change)
        // The leaders check again that the topic is empty once it is read-only.
        #expect(try fixture.topic().state.phase == .logAlignment)
        try fixture.run(.stop)
        #expect(try fixture.topic().state.failure.contains("had not begun"))
    }

    @Test func `an unprotected topic is a problem until the mirror copies that topic`() throws {
        var fixture = try started()
        try fixture.submit(fixture.cut(at: 10))
        try fixture.submit(fixture.planner().record(unprotected: ["credits"]))
        let described = try fixture.planner().describe(fixture.progress(.init()), localTime: 1)
        #expect(described.problems.joined().contains("credits is selected but not protected"))
        #expect(!described.isExactlyOnce)
        try fixture.discover("credits")
        #expect(try fixture.planner().unprotectedTopics.isEmpty)
    }

    @Test func `group offsets are filtered, and limited to the cut`() throws {
        var fixture = try started(["mirror.groups.exclude": "test-.*"])
        try fixture.submit(
            fixture.cut(at: 10, groups: ["ahead": 99, "billing": 4, "reset": -1, "test-1": 5]))
        let groups = try fixture.image.mirroredGroupOffsets(of: fixture.topic().id).groups
        #expect(
            groups.map { "\($0.groupID) \($0.partitions[0].offset)" } == ["ahead 10", "billing 4"])
    }

    @Test
    func
        `a failover raises the epoch and the producer IDs, and waits for the replicas and the group offsets`()
        throws
    {
        var fixture = try started()
        try fixture.submit(fixture.cut(at: 10, groups: ["billing": 4], maxProducerID: 5_000))
        let offsets = NewTopic(name: TopicSelection.offsetsTopic, partitions: 1)
        let creation = fixture.controller.createTopics([offsets], validateOnly: false)
        try fixture.apply(creation)
        try fixture.run(.stop)
        let state = try fixture.topic().state
        #expect(state.failoverEpoch == 1_107 && fixture.leaderEpoch == 1_107)
        #expect(
            state.firstUnassignedProducerID == 0 && fixture.image.nextProducerID == 1_000_005_000)
        #expect(try fixture.planner().mirror.definition.includedTopics.isEmpty)
        let aligned = ClusterMirrorReport.Partition(sharedEndOffset: 10, isAligned: true)
        for early in [fixture.progress(aligned), fixture.progress(.init(), finishedOffsets: [0])] {
            #expect(try fixture.planner().advance(early) == nil)
        }
        try fixture.submit(
            fixture.planner().advance(fixture.progress(aligned, finishedOffsets: [0])))
        #expect(
            try fixture.topic().state.phase == .stopped && fixture.topic().state.failure.isEmpty)
    }

    @Test func `a failover of a log that has lost records below the cut reports the loss`() throws {
        var fixture = try started()
        try fixture.submit(fixture.cut(at: 10))
        try fixture.run(.stop)
        try fixture.submit(
            fixture.planner().advance(fixture.progress(.init(sharedEndOffset: 6, isAligned: true))))
        let state = try fixture.topic().state
        #expect(state.failure.contains("ended at offset 6") && state.partitions[0].endOffset == 6)
    }

    @Test(arguments: [[:], MirrorFixture.source(id: 600)])
    func `a deleted or recreated source topic fails, and keeps its cut`(
        source: [Identifier: SourceTopic]
    ) throws {
        var fixture = try started()
        try fixture.submit(fixture.cut(at: 10, time: 77))
        try fixture.submit(fixture.planner().follow(source, configs: [:]))
        let state = try fixture.topic().state
        #expect(state.phase == .failed && !state.isInCut && state.cutTimeMs == 77)
        #expect(try fixture.planner().follow(MirrorFixture.source(epoch: 500), configs: [:]) == nil)
    }

    @Test
    func `an existing topic is accepted only if it is empty or the source has failed over from it`()
        throws
    {
        var fixture = try withLocalTopic()
        #expect(failure { try fixture.start(existingEnd: 1) }.contains("already has other data"))
        let active = mirrorOfLocalTopic(fixture, phase: .paused)
        #expect(failure { try fixture.start(active) }.contains("cycle"))
        try fixture.start()
        #expect(try fixture.topic().state.phase == .logAlignment)
    }

    @Test
    func `a failback removes records only after the leaders have verified the shared records`()
        throws
    {
        var fixture = try withLocalTopic()
        let origin = mirrorOfLocalTopic(fixture, phase: .stopped)
        try fixture.start(origin, existingEnd: 50)
        #expect(
            try fixture.topic().state.partitions[0].endOffset
                == MirroredTopicState.PartitionCut.unlimited)
        #expect(try fixture.planner().advance(fixture.progress(.init())) == nil)
        try fixture.submit(fixture.planner().advance(fixture.progress(.init(sharedEndOffset: 38))))
        let state = try fixture.topic().state
        #expect(
            state.phase == .logTruncation && state.partitions[0].endOffset == 38
                && fixture.leaderEpoch == 1_107)

        // After the next failover, the source's record of the first failover is outdated.
        try fixture.run(.stop)
        try fixture.submit(
            fixture.planner().advance(fixture.progress(.init(sharedEndOffset: 38, isAligned: true)))
        )
        let plan = try fixture.planStart(origin, existingEnd: 60, sourceEnd: 38, isConfirmed: false)
        #expect(plan.rejection?.contains("Only this cluster") == true)
    }

    @Test
    func
        `configs follow the source, except for local policies, invalid values and the fence of a switch`()
        throws
    {
        let fixture = try started(["mirror.topic.properties.exclude": "segment.*"])
        var configs = SourceTopicConfigs()
        configs.values = SwitchFence.pending.configs.merging([
            "retention.ms": "5", "min.insync.replicas": "3", "segment.ms": "1000",
            "vendor.option": "x",
            "remote.storage.enable": "true",
        ]) { $1 }
        configs.neededNames = Set(configs.values.keys)
        let (changes, rejected) = try fixture.planner().configChanges(of: "orders", to: configs)
        #expect(changes.map(\.name) == ["retention.ms"] && rejected == ["vendor.option"])
    }

    @Test func `a failover waits for the coordinators of the share groups`() throws {
        var fixture = try started()
        let creation = fixture.controller.createTopics(
            [NewTopic(name: TopicSelection.shareStateTopic, partitions: 2)], validateOnly: false)
        try fixture.apply(creation)
        try fixture.run(.stop)
        let planner = try fixture.planner()
        let canFinish = [[0], [0, 1]].map { (finished: [Int32]) -> Bool in
            var report = fixture.progress(.init(sharedEndOffset: 0, isAligned: true)).reports[0]
            report.finishedShareStatePartitions = finished
            let progress = MirrorProgress([report]) { planner.image.partition($0)?.leaderEpoch }
            return planner.advance(progress) != nil
        }
        #expect(canFinish == [false, true])
    }

    @Test func `the mirror removes only the ACLs that it has created`() throws {
        var fixture = try started()
        let own = AclBinding(.allow, "User:own", .read, on: .topic, "orders")
        let creation = try fixture.controller.createAcls([own])
        try fixture.apply(creation)
        let acls = [("User:own", "orders"), ("User:ann", "orders"), ("User:bob", "other")].map {
            principal, topic in
            ClusterMirrorChange.Acl(
                resourceType: own.kind.rawValue, resourceName: Identifier(topic),
                patternType: own.pattern.rawValue,
                principal: Identifier(principal), host: "*", operation: own.operation.rawValue,
                permissionType: own.permission.rawValue)
        }
        var principals: [[Identifier]] = []
        for source in [acls, []] {
            let planner = try fixture.planner()
            try fixture.submit(planner.follow(acls: planner.relevantAcls(among: source)))
            var found: [Identifier] = []
            fixture.image.forEachAcl { found.append($1.principal) }
            principals.append(found.sorted())
        }
        #expect(principals == [["User:ann", "User:own"], ["User:own"]])
    }

    @Test func `an unknown ALLOW rule is omitted, and an unknown DENY rule stops all ACLs`() throws
    {
        var fixture = try started()
        let known = ClusterMirrorChange.Acl(
            resourceType: AclResourceType.topic.rawValue, resourceName: "orders",
            patternType: PatternType.literal.rawValue, principal: "User:ann", host: "*",
            operation: AclOperation.read.rawValue, permissionType: AclPermissionType.allow.rawValue)
        var (allow, deny) = (known, known)
        allow.operation = 99
        (deny.resourceName, deny.patternType) = ("ord*", 99)
        deny.permissionType = AclPermissionType.deny.rawValue
        let planner = try fixture.planner()
        let rejected = planner.follow(acls: planner.relevantAcls(among: [known, deny]))
        #expect(failure { try fixture.submit(rejected) }.contains("unknown code"))
        try fixture.submit(planner.follow(acls: [known, allow]))
        #expect(fixture.image.mirroredAclIDs(ofMirror: "dr").count == 1)
    }

    @Test
    func
        `the controller rejects malformed offsets, new partitions, and the deletion of an active mirror`()
        throws
    {
        var fixture = try started()
        var (topic, change) = (try fixture.topic(), try fixture.cut(at: 10))
        topic.state.partitions[0].endOffset = -5
        change.topics[0].state = topic.state.encoded()
        #expect(failure { try fixture.submit(change) }.contains("is invalid"))
        change.isDeletion = true
        #expect(failure { try fixture.submit(change) }.contains("cannot be deleted"))
        let growth = fixture.controller.createPartitions(
            [PartitionIncrease(topic: "orders", count: 2)], validateOnly: false)
        #expect(growth.records.isEmpty)
    }

    @Test func `a topic without a recent cut is a problem, also before its first cut`() throws {
        var fixture = try started()
        func problems(at time: Timestamp) throws -> String {
            try fixture.planner().describe(fixture.progress(.init()), localTime: time).problems
                .joined()
        }
        #expect(try problems(at: 9_000).isEmpty)
        #expect(try problems(at: 11_000).contains("has not caught up"))
        try fixture.submit(fixture.cut(at: 5, time: 10_000))
        #expect(try problems(at: 11_000).isEmpty)
        #expect(try problems(at: 21_000).contains("11 seconds old"))
    }

    @Test func `the definition with the source's password is hidden from tools`() throws {
        let fixture = try MirrorFixture(["sasl.jaas.config": "secret"])
        let resource = ConfigResource(clusterMirror: "dr")
        let hidden = fixture.image.config(of: resource).map { key, value in
            let record = ConfigRecord(
                resourceType: resource.kind.rawValue, resourceName: resource.name, name: key,
                value: value)
            return MetadataRecord.config(record).hidingMirrorCredentials != .config(record)
                ? key : ""
        }
        #expect(hidden == ["definition.0", ""])
    }
}

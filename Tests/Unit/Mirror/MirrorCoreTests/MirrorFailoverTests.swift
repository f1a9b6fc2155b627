import BackupCore
import Controller
import InternalRecords
import Metadata
import MirrorCore
import Model
import TestSupport
import Testing

/// Tests of the planner's decisions that keep a failover and a failback consistent.
struct MirrorFailoverTests {
    private func withCut() throws -> MirrorFixture {
        var fixture = try MirrorFixture()
        try fixture.start()
        try fixture.submit(fixture.cut(at: 10))
        return fixture
    }

    private func candidate(_ name: Identifier) throws -> MirrorPlanner.Candidate {
        .init(name, try #require(MirrorFixture.source()["orders"]), SourceTopicConfigs())
    }

    private func start(_ name: Identifier, in fixture: inout MirrorFixture) throws {
        try fixture.submit(
            fixture.planner().start(
                [candidate(name)], for: ClusterMirrorCommand(topics: [name.text]), sourceTopics: [],
                progress: fixture.progress(.init()), defaultReplicationFactor: 1, now: 0
            ).change)
    }

    /// Returns a fixture whose topic `orders` has begun a failback, and the source's proof of the shared records.
    private func failingBack(sharedEnd: Int64 = 40, starts: Bool = true) throws -> (
        MirrorFixture, SourceTopicConfigs
    ) {
        var fixture = try MirrorFixture()
        let topics = ["orders", TopicSelection.offsetsTopic].map {
            NewTopic(name: $0, partitions: 1)
        }
        let creation = fixture.controller.createTopics(topics, validateOnly: false)
        try fixture.apply(creation)
        var origin = SourceTopicConfigs()
        origin.mirrorState = MirroredTopicState(
            phaseCode: MirrorPhase.stopped.rawValue, sourceClusterID: "destination",
            sourceTopicID: fixture.image.topicID(named: "orders")?.uuid ?? .zero,
            failoverEpoch: 1_100, partitions: [.init(endOffset: sharedEnd)])
        if starts { try fixture.start(origin, existingEnd: 50) }
        return (fixture, origin)
    }

    /// Fails over `orders` at offset 10, and compares the topic with its former source.
    private func compareAfterFailover(_ source: SourceTopicConfigs, sourceEnd: Int64, isKnown: Bool)
        throws -> MirrorPlanner.FormerSourceTopics
    {
        var (fixture, configs) = (try withCut(), source)
        try fixture.run(.stop)
        let report = ClusterMirrorReport.Partition(
            logEndOffset: 10, sharedEndOffset: 10, isAligned: true)
        try fixture.submit(fixture.planner().advance(fixture.progress(report)))
        configs.mirrorState?.sourceTopicID = try fixture.topic().id.uuid
        let candidates = MirrorFixture.source().map {
            MirrorPlanner.Candidate($0.key, $0.value, configs, logEnds: [sourceEnd])
        }
        return try fixture.planner().compare(
            withFormerSource: candidates, fixture.progress(report),
            knownDiverged: isKnown ? ["orders"] : [])
    }

    @Test func `a failover at a cut inside a batch records the end of that batch`() throws {
        var fixture = try withCut()
        try fixture.run(.stop)
        try fixture.submit(
            fixture.planner().advance(fixture.progress(.init(sharedEndOffset: 13, isAligned: true)))
        )
        let state = try fixture.topic().state
        #expect(
            state.partitions == [.init(endOffset: 13, stableOffset: 13)] && state.failure.isEmpty)
    }

    @Test(arguments: [
        // The former source's high watermark, whether the topic has diverged earlier, and the expected state.
        (Int64(11), false, "diverged"), (10, false, "writable"), (0, true, "diverged"),
    ])
    func `a former source is reported as diverged or as writable`(
        sourceEnd: Int64, isKnown: Bool, expected: String
    ) throws {
        let found = try compareAfterFailover(.init(), sourceEnd: sourceEnd, isKnown: isKnown)
        #expect(found.diverged == (expected == "diverged" ? ["orders"] : []))
        #expect(found.writable == (expected == "writable" ? ["orders"] : []))
    }

    @Test func `a former source to which a topic has moved back is not reported`() throws {
        var configs = SourceTopicConfigs()
        configs.mirrorState = MirroredTopicState(
            phaseCode: MirrorPhase.stopped.rawValue, sourceClusterID: "destination",
            failoverEpoch: 1_000_000, partitions: [.init(endOffset: 10)])
        #expect(try compareAfterFailover(configs, sourceEnd: 10, isKnown: false) == .init())
    }

    @Test func `a group offset below the log start offset moves to that offset`() throws {
        var fixture = try MirrorFixture()
        try fixture.start()
        try fixture.submit(fixture.cut(at: 10, logStart: 6, groups: ["queue": 4]))
        let groups = try fixture.image.mirroredGroupOffsets(of: fixture.topic().id).groups
        #expect(groups.flatMap(\.partitions).map(\.offset) == [6])
    }

    @Test func `a topic that the source has created since the last cut belongs to that cut`() throws
    {
        var fixture = try withCut()
        try fixture.discover("new")
        let planner = try fixture.planner()
        #expect(planner.warnings(of: .stop, for: planner.mirror.topics).isEmpty)
    }

    @Test func `a failover of topics with different cuts is not reported as exactly-once`() throws {
        var fixture = try withCut()
        try start("backlog", in: &fixture)
        let planner = try fixture.planner()
        let warnings = planner.warnings(of: .stop, for: planner.mirror.topics)
        #expect(warnings.first?.contains("omits topic backlog") == true)
        #expect(!planner.describe(fixture.progress(.init()), localTime: 1).isExactlyOnce)
        #expect(try planner.warnings(of: .stop, for: [fixture.topic()]).isEmpty)
    }

    @Test func `a topic that is copied again joins no cut early, and its failover is incomplete`()
        throws
    {
        var fixture = try withCut()
        try fixture.discover("recopied", isNew: false)
        try fixture.submit(fixture.cut(at: 20, time: 9))
        try fixture.stop(fixture.planner().mirror.topics)
        let state = try fixture.planner().mirror.topics[1].state
        #expect(state.failure.contains("had not caught up") && state.cutTimeMs < 0)
    }

    @Test func `a failback from a topic that has failed over in its first copy is rejected`() throws
    {
        #expect(throws: MirrorError.self) { try failingBack(sharedEnd: 0) }
    }

    @Test func `a switch is rejected if it would leave a selected source topic behind`() throws {
        var fixture = try withCut()
        let all = ClusterMirrorCommand(topics: [".*"], excludedTopics: ["secret.*"])
        try fixture.submit(
            fixture.planner().start(
                [], for: all, sourceTopics: [], progress: fixture.progress(.init()),
                defaultReplicationFactor: 1,
                now: 0
            ).change)
        let planner = try fixture.planner()
        try planner.checkSwitch(all, sourceTopics: ["orders", "secret1"])
        #expect(throws: MirrorError.self) { try planner.checkSwitch(all, sourceTopics: ["new"]) }
        // An exclusion also applies to later commands, unless they repeat its pattern.
        let started = try [".*", "secret.*"].map {
            try planner.topics(toStartFor: .init(topics: [$0]), among: ["secret1"]).count
        }
        #expect(started == [0, 1])
    }

    @Test func `the failure of one topic cancels the switch of the other topics`() throws {
        var fixture = try withCut()
        try start("other", in: &fixture)
        let planner = try fixture.planner()
        try fixture.submit(planner.change(planner.mirror.topics, by: .switchOver))
        try fixture.submit(fixture.planner().follow(MirrorFixture.source(), configs: [:]))
        #expect(try fixture.planner().mirror.topics.map(\.state.phase) == [.mirroring, .failed])
    }

    @Test(arguments: [true, false])
    func `the failover of a failed topic is incomplete, alone or with other topics`(
        includesOther: Bool
    ) throws {
        var fixture = try withCut()
        try fixture.discover("deleted")
        try fixture.submit(fixture.planner().follow(MirrorFixture.source(), configs: [:]))
        let topics = try fixture.planner().mirror.topics
        try #require(topics.map(\.state.phase) == [.failed, .mirroring])
        try fixture.stop(includesOther ? topics : [topics[0]])
        let failure = try fixture.planner().mirror.topics[0].state.failure
        #expect(failure.contains("no longer has the topic"))
    }

    @Test func `the schemas start with the first topic and fail over with the last topic`() throws {
        var fixture = try withCut()
        let implied = try [[], ["_.*"]].map {
            try fixture.planner().impliesSchemas(.init(topics: ["orders"], excludedTopics: $0))
        }
        #expect(implied == [true, false])
        try start(SchemaIDs.topic, in: &fixture)
        let selected = try [ClusterMirrorAction.stop, .switchOver].map {
            try fixture.planner().topics(
                selectedBy: .init(actionCode: $0.rawValue, topics: ["orders"])
            ).count
        }
        #expect(selected == [2, 1])
    }

    @Test func `the request for consent names the schema topic that the command also starts`()
        throws
    {
        var fixture = try withCut()
        try fixture.run(.stop)
        try fixture.submit(
            fixture.planner().advance(fixture.progress(.init(sharedEndOffset: 10, isAligned: true)))
        )
        let without = try fixture.planStart(existingEnd: 20, isConfirmed: false).rejection
        let schemas = NewTopic(name: SchemaIDs.topic, partitions: 1)
        try fixture.apply(fixture.controller.createTopics([schemas], validateOnly: false))
        let with = try fixture.planStart(existingEnd: 20, isConfirmed: false).rejection
        #expect([without, with].map { $0?.contains("_schemas") } == [false, true])
    }

    @Test func `a failback that was cancelled before it removed records can start again`() throws {
        var (fixture, origin) = try failingBack()
        try fixture.run(.stop)
        try fixture.submit(
            fixture.planner().advance(fixture.progress(.init(sharedEndOffset: 50, isAligned: true)))
        )
        try fixture.start(origin, existingEnd: 60)
        #expect(try fixture.topic().state.phase == .logAlignment)
    }

    @Test(arguments: [false, true])
    func `a failed topic that stops the cuts names a command that lets the cuts continue`(
        isFailback: Bool
    ) throws {
        var fixture = try isFailback ? failingBack().0 : withCut()
        try fixture.submit(fixture.planner().follow([:], configs: [:]))
        let explanation = MirrorPlanner.explanation(ofNotCopied: try fixture.topic())
        try fixture.run(explanation.contains("--pause") ? .pause : .stop)
        #expect(try fixture.topic().state.phase == (isFailback ? .stopping : .paused))
    }

    @Test
    func `a failover resets the producers if a mirrored producer ID is too high to be skipped`()
        throws
    {
        var fixture = try withCut()
        let highest = ProducerID.firstSelfAssigned.rawValue - 5
        try fixture.submit(fixture.cut(at: 20, maxProducerID: highest))
        try fixture.run(.stop)
        let limit = try fixture.topic().state.firstUnassignedProducerID
        #expect(limit > highest && fixture.image.nextProducerID.rawValue == 0)
    }

    @Test
    func `a selected topic that only the former source has is unprotected until it is excluded`()
        throws
    {
        var (fixture, origin) = try failingBack(starts: false)
        let creation = fixture.controller.createTopics(
            [NewTopic(name: "late", partitions: 1), NewTopic(name: "other", partitions: 1)],
            validateOnly: false)
        try fixture.apply(creation)
        let orders = MirrorPlanner.Candidate(
            "orders", try #require(MirrorFixture.source()["orders"]), origin, logEnds: [100])
        func start(excluding excluded: [String]) throws -> MirrorPlanner {
            let command = ClusterMirrorCommand(topics: ["orders|late"], excludedTopics: excluded)
            let plan = try fixture.planner().start(
                [orders], for: command, sourceTopics: ["orders"],
                progress: fixture.progress(.init(logEndOffset: 40)), defaultReplicationFactor: 1,
                now: 0)
            try fixture.submit(plan.change)
            return try fixture.planner()
        }
        let planner = try start(excluding: [])
        #expect(planner.leftoverTopics == ["late"])
        let problems = planner.describe(fixture.progress(.init()), localTime: 1).problems
        #expect(problems.joined().contains("late is selected but not protected"))
        #expect(throws: MirrorError.self) {
            try planner.checkSwitch(.init(topics: ["orders"]), sourceTopics: ["orders"])
        }
        #expect(try start(excluding: ["late"]).leftoverTopics.isEmpty)
    }

    @Test func `a failback waits for the group coordinators, and its cuts keep the shared end`()
        throws
    {
        var (fixture, _) = try failingBack()
        try fixture.submit(fixture.planner().advance(fixture.progress(.init(sharedEndOffset: 40))))
        let aligned = ClusterMirrorReport.Partition(isAligned: true)
        #expect(try fixture.planner().advance(fixture.progress(aligned)) == nil)
        try fixture.submit(
            fixture.planner().advance(fixture.progress(aligned, finishedOffsets: [0])))
        try fixture.submit(fixture.cut(at: 70))
        #expect(try fixture.topic().state.partitions[0].sharedEndOffset == 40)
    }
}

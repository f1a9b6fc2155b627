import BackupCore
import Configuration
import Controller
import InternalRecords
import Metadata
import MirrorCore
import Model
import TestSupport

/// A controller with one broker and the mirror `dr` of the cluster `source`. The fixture applies each change at once.
struct MirrorFixture {
    var controller: Controller
    /// The settings of the broker that runs the planner.
    var broker = BrokerSettings(fromFile: [:])
    private var nextOffset = Offset(0)

    init(_ properties: [String: String] = [:]) throws {
        controller = Controller(
            ControllerSettings(
                nodeID: 100, clusterID: "destination", broker: BrokerSettings(fromFile: [:])),
            seed: 1)
        try append(
            controller.becomeActive(
                term: 1, now: .zero,
                bootstrap: BootstrapRecords.records(for: BootstrapRecords.levels)))
        let registration = BrokerRegistrationParams(
            broker: 1, clusterID: "destination", incarnationID: UUID(high: 1, low: 1),
            endpoints: [Endpoint(listener: "PLAINTEXT", host: "h", port: 9_092)],
            features: BootstrapRecords.supported,
            rack: nil, directories: [DirectoryID(UUID(high: 1_000, low: 1_000))],
            previousEpoch: .none)
        let epoch = try apply(
            controller.registerBroker(registration, nextOffset: nextOffset, now: .zero))
        let heartbeat = BrokerHeartbeat(
            broker: 1, epoch: epoch, metadataOffset: nextOffset - 1, wantsFence: false,
            wantsShutdown: false,
            offlineDirectories: [])
        try apply(controller.heartbeat(heartbeat, now: .zero))
        let definition = ClusterMirrorDefinition(
            sourceClusterID: "source",
            properties: properties.map { .init(name: $0.key, value: $0.value) })
        try submit(ClusterMirrorChange(mirrorName: "dr", definition: definition.encoded()))
    }

    var image: MetadataImage { controller.image }

    private mutating func append(_ records: [MetadataRecord]) throws {
        guard !records.isEmpty else { return }
        nextOffset = nextOffset + Int64(records.count)
        let position = MetadataPosition(lastOffset: nextOffset - 1, term: 1, timestamp: 0)
        controller.applyAppendedRecords(
            try controller.check(records), endingAt: position, now: .zero)
        try controller.replayCommitted(records, endingAt: position)
    }

    @discardableResult
    mutating func apply<Response>(_ result: ControllerResult<Response>) throws -> Response {
        try append(result.records)
        return result.response
    }

    mutating func submit(_ change: ClusterMirrorChange?) throws {
        guard let change else { throw MirrorError("The planner has returned no change.") }
        try apply(controller.changeClusterMirror(change))
    }

    func planner() throws -> MirrorPlanner {
        guard let mirror = image.clusterMirror("dr") else {
            throw MirrorError("The mirror is missing.")
        }
        return MirrorPlanner(
            mirror, in: image, settings: try MirrorSettings(mirror.definition),
            clusterID: "destination", broker: broker)
    }

    /// The mirrored topic `orders`.
    func topic() throws -> MirroredTopic {
        guard let topic = image.topicID(named: "orders").flatMap(image.mirroredTopic) else {
            throw MirrorError("The topic is not mirrored.")
        }
        return topic
    }

    var leaderEpoch: Int32? { image.partition(TopicPartition("orders", 0))?.leaderEpoch.rawValue }

    /// Returns the source's topic `orders`.
    static func source(id: UInt64 = 500, partitions: Int32 = 1, epoch: LeaderEpoch = 7)
        -> [Identifier: SourceTopic]
    {
        let partition = ClusterTopology.Partition(
            topicID: TopicID(UUID(high: id, low: id)), leader: 9, leaderEpoch: epoch,
            replicationFactor: 3)
        let all = Dictionary(
            uniqueKeysWithValues: (0..<partitions).map { (TopicPartition("orders", $0), partition) }
        )
        return SourceTopic.all(
            in: ClusterTopology(clusterID: "source", brokers: [9], partitions: all))
    }

    /// Returns the progress in which the leader of `orders-0` reports `report`.
    func progress(_ report: ClusterMirrorReport.Partition, finishedOffsets: [Int32] = [])
        -> MirrorProgress
    {
        var report = report
        (report.topicID, report.leaderEpoch) = (
            image.topicID(named: "orders")?.uuid ?? .zero, leaderEpoch ?? 0
        )
        let broker = ClusterMirrorReport(
            revision: image.revision(ofMirror: "dr") ?? -1,
            finishedOffsetsPartitions: finishedOffsets,
            partitions: [report])
        return MirrorProgress([broker]) { image.partition($0)?.leaderEpoch }
    }

    /// Returns the plan of a command that starts `orders`.
    ///
    /// - Parameter existingEnd: The log end offset of this cluster's topic, if that topic exists.
    func planStart(
        _ configs: SourceTopicConfigs = .init(), existingEnd: Int64 = 0, sourceEnd: Int64 = 100,
        isConfirmed: Bool = true
    ) throws -> MirrorPlanner.StartPlan {
        let candidates = Self.source().map {
            MirrorPlanner.Candidate($0.key, $0.value, configs, logEnds: [sourceEnd])
        }
        return try planner().start(
            candidates, for: ClusterMirrorCommand(topics: ["orders"], isConfirmed: isConfirmed),
            sourceTopics: ["orders"],
            progress: progress(.init(logEndOffset: existingEnd)), defaultReplicationFactor: 1,
            now: 0)
    }

    mutating func start(_ configs: SourceTopicConfigs = .init(), existingEnd: Int64 = 0) throws {
        try submit(planStart(configs, existingEnd: existingEnd).change)
    }

    /// Adds a topic with one partition, as the coordinator does for a new topic of the source.
    mutating func discover(_ name: Identifier, isNew: Bool = true, now: Timestamp = 5) throws {
        guard let source = Self.source()["orders"] else {
            throw MirrorError("The source is empty.")
        }
        try submit(
            planner().discover(
                .init(name, source, .init()), isNew: isNew, progress: progress(.init()),
                defaultReplicationFactor: 1, now: now))
    }

    mutating func run(_ action: ClusterMirrorAction) throws {
        try action == .stop ? stop([topic()]) : submit(planner().change([topic()], by: action))
    }

    /// Returns the plan of a failover in which the leader of `orders-0` reports `report`.
    func planFailover(
        of topics: [MirroredTopic], _ choice: FailoverChoice = .exact,
        report: ClusterMirrorReport.Partition = .init(
            lagMs: 0, isLagMeasured: true, sourceSilenceMs: 0),
        now: Timestamp = 1
    ) throws -> FailoverPlan {
        FailoverPlan(
            of: topics, by: try planner(), choice: choice, progress: progress(report),
            localTime: now)
    }

    mutating func stop(_ topics: [MirroredTopic]) throws {
        let command = ClusterMirrorCommand(topics: topics.map(\.name.text))
        try submit(planner().stop(planFailover(of: topics), for: command))
    }

    /// Returns a cut of `orders-0` without transactions.
    static func cut(at end: Int64, logStart: Offset = .zero, time: Timestamp = 1) -> MirrorCut {
        var cut = MirrorCut()
        cut.partitions[TopicPartition("orders", 0)] = .init(
            logStartOffset: logStart.rawValue, endOffset: end, stableOffset: end)
        cut.times["orders"] = time
        return cut
    }

    /// Returns the change that stores a cut of `orders-0` at `end`.
    func cut(
        at end: Int64, logStart: Offset = .zero, groups: [Identifier: Offset] = [:],
        maxProducerID: Int64 = -1, time: Timestamp = 1
    ) throws -> ClusterMirrorChange {
        var cut = Self.cut(at: end, logStart: logStart, time: time)
        cut.maxProducerID = maxProducerID
        for (group, offset) in groups {
            let key = GroupPartition(group, TopicPartition("orders", 0))
            cut.groupOffsets[key] = GroupOffset(offset, metadata: "")
        }
        return try planner().store(cut, finishesSwitch: false)
    }
}

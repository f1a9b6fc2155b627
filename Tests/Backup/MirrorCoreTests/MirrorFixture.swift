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

    mutating func start(_ configs: SourceTopicConfigs = .init(), existingEnd: Int64 = 0) throws {
        let candidates = Self.source().map { MirrorPlanner.Candidate($0.key, $0.value, configs) }
        try submit(
            planner().start(
                candidates, for: ClusterMirrorCommand(topics: ["orders"]),
                progress: progress(.init(logEndOffset: existingEnd)), defaultReplicationFactor: 1,
                now: 0))
    }

    mutating func run(_ action: ClusterMirrorAction) throws {
        try submit(
            planner().change([topic()], by: action, for: ClusterMirrorCommand(topics: ["orders"])))
    }

    /// Returns the cut through a partition `orders-0` that is idle, and whose leader sends `report`.
    static func cut(through report: ClusterMirrorReport.Partition, logStart: Offset = .zero)
        -> CutAttempt.Cut?
    {
        let (partition, progress) = (TopicPartition("orders", 0), CutAttempt.Progress(report))
        var attempt = CutAttempt([partition: progress])
        attempt.logStarts = [partition: logStart]
        attempt.receive(sweep: [partition: progress.committedEnd])
        attempt.receive(settled: [])
        attempt.receive(sweep: [partition: progress.committedEnd])
        guard case .found(let cut) = attempt.search([partition: progress]) else { return nil }
        return cut
    }

    /// Returns the change that stores a cut of `orders-0` at `end`.
    func cut(
        at end: Int64, logStart: Offset = .zero, groups: [Identifier: Offset] = [:],
        maxProducerID: Int64 = -1,
        time: Timestamp = 1
    )
        throws -> ClusterMirrorChange?
    {
        let partition = TopicPartition("orders", 0)
        let report = ClusterMirrorReport.Partition(
            logEndOffset: end, highWatermark: end, generation: 1, maxProducerID: maxProducerID)
        guard let cut = Self.cut(through: report, logStart: logStart) else { return nil }
        let offsets = Dictionary(
            uniqueKeysWithValues: groups.map {
                (GroupPartition($0.key, partition), GroupOffset($0.value, metadata: ""))
            })
        return try planner().store(
            cut, of: [topic()], offsets: CutOffsets(offsets, isExact: true), time: time,
            finishesSwitch: false)
    }
}

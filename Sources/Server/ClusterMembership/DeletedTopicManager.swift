internal import Configuration
internal import InternalRecords
internal import LogManager
internal import Metadata
internal import Model
internal import Ports
internal import PrivateMessages
internal import ServerCore
internal import Telemetry

/// Retains the logs of deleted topics on a broker, and restores the logs if a topic is undeleted
/// (docs/design/replication.md and decision 0154). Use this class only on the metadata loop.
///
/// While the cluster has a deleted topic, the manager periodically does the following:
///
/// - It makes the broker's event loops continue to restore the logs of undeleted topics.
/// - It makes each log directory release the retained logs that are no longer needed.
/// - It reports the retained logs to the controller, unless the cluster metadata already lists them.
final class DeletedTopicManager {
    private typealias Copy = DeletedTopicReport.PartitionCopy

    static let idleInterval = Duration.seconds(1)
    /// The interval between passes while a restore is in progress on this broker.
    static let busyInterval = Duration.milliseconds(50)
    /// The number of partitions after which a report includes no further topic.
    static let partitionsPerReportMax = 5_000
    /// The maximum number of transaction commits that wait to be reported. Their coordinators repeat dropped commits.
    static let commitsMax = 10_000

    private let node: Node
    private let loop: any EventLoop
    private let channel: ControllerChannel
    private let shards: [LoopBound<any MetadataListener>]
    private let storage: BrokerStorage
    private let appliedOffset: () -> Offset
    var brokerEpoch = BrokerEpoch.none
    /// Called to request that the checkpoint files of the log directories be rewritten soon.
    var checkpointsRequested: (() -> Void)?
    /// The deleted topics for which the metadata may not contain this broker's current report.
    private var unreported: Set<TopicID> = []
    private var commits: [DeletedTopicReport.TransactionCommit] = []
    private var timer: TimerID?
    private var hasStarted = false
    private var isStopped = false
    private var isPassRunning = false
    private var isPassWanted = false
    private var isReportInFlight = false

    init(
        node: Node, channel: ControllerChannel, shards: [LoopBound<any MetadataListener>],
        storage: BrokerStorage, appliedOffset: @escaping () -> Offset
    ) {
        self.node = node
        self.channel = channel
        self.shards = shards
        self.storage = storage
        self.appliedOffset = appliedOffset
        loop = node.world.metadataLoop
    }

    private var hasDeletedLogs: Bool {
        storage.directories.contains { !$0.isOffline && !$0.deletedLogs.isEmpty }
    }

    /// Starts a pass if the metadata update, which has been posted to the shards, concerns deleted topics.
    func metadataPublished(_ delta: MetadataDelta) {
        let changed = delta.changedDeletedTopics
        defer { hasStarted = true }
        guard node.configuration.isBroker, !changed.isEmpty || !hasStarted && hasDeletedLogs else {
            return
        }
        unreported.formUnion(changed)
        startPass()
    }

    /// Reports that the transaction which `producer` had open in a deleted topic was committed.
    func reportCommit(of producer: ProducerID, in topic: TopicID) {
        let commit = DeletedTopicReport.TransactionCommit(
            topicID: topic.uuid, producerID: producer.rawValue)
        guard commits.count < Self.commitsMax, commits.last != commit else { return }
        commits.append(commit)
        startPass()
    }

    func stop() { isStopped = true }

    private func startPass() {
        isPassWanted = isPassRunning
        guard !isPassRunning, !isStopped else { return }
        isPassRunning = true
        if let timer { loop.cancelTimer(timer) }
        timer = nil
        // The shards receive this work after the same metadata image, so they all return that image.
        let collector = ResultCollector<(MetadataImage, RestoreProgress)>(count: shards.count) {
            [weak self] results in
            self?.finishPass(results[0].0, results.map(\.1))
        }
        let (bound, applied) = (LoopBound(collector, on: loop), appliedOffset())
        for (index, shard) in shards.enumerated() {
            shard.post { shard in
                let result = shard.advanceRestores(appliedByAll: applied)
                bound.post { $0.record(index, result) }
            }
        }
    }

    private func finishPass(_ image: MetadataImage, _ progress: [RestoreProgress]) {
        isPassRunning = false
        guard !isStopped else { return }
        sweepDirectories(image)
        // An image that was published during this pass may have added topics that `image` does not know.
        guard !isPassWanted else { return startPass() }
        var prepared: [PartitionKey: PreparedLog] = [:]
        for shard in progress { prepared.merge(shard.prepared) { first, _ in first } }
        sendReport(image, prepared)
        let isBusy = progress.contains(where: \.isBusy)
        guard isBusy || image.hasDeletedTopics || hasDeletedLogs else { return }
        let interval = isBusy ? Self.busyInterval : Self.idleInterval
        timer = loop.scheduleTimer(at: loop.now + interval) { [weak self] in
            self?.timer = nil
            self?.startPass()
        }
    }

    // MARK: Releasing logs

    private func sweepDirectories(_ image: MetadataImage) {
        let me = LoopBound(self, on: loop)
        let now = loop.wallTime
        let limit = node.configuration.settings.duration("deleted.topic.retention.ms")
        let isHeld = image.deletionHold.covers(node.configuration.nodeID)
        let retention: @Sendable (DeletedLog) -> DeletedLogInventory.Retention = { log in
            guard !isHeld else { return .hold }
            guard log.metadataOffset <= image.position.lastOffset else { return .keep }
            if let topic = image.deletedTopic(log.key.topicID) {
                return topic.attemptInProgress == nil ? .keep : .keepUnlessFull
            }
            // If the topic exists, the metadata has lost the deletion, and a shard may be about to restore this log.
            // A log with an unknown topic ID may belong to any deleted topic.
            let mayBeNeeded = image.topic(log.key.topicID) != nil || log.hasUnknownTopicID
            return mayBeNeeded && now < log.deletedAt + limit ? .keep : .release
        }
        for directory in storage.directories
        where !directory.isOffline && !directory.deletedLogs.isEmpty {
            if directory.deletedLogs.awaitsCheckpoints(of: directory) { checkpointsRequested?() }
            directory.deletedLogs.scheduleSweep(
                of: directory, on: node.world.fileSystem, log: node.log, retention: retention,
                releasedEarly: { topic in me.post { $0.unreported.insert(topic) } })
        }
    }

    // MARK: Reporting

    private func sendReport(_ image: MetadataImage, _ prepared: [PartitionKey: PreparedLog]) {
        guard !isReportInFlight, brokerEpoch != .none else { return }
        var report = DeletedTopicReport(commits: commits)
        commits = []
        // A new registration invalidates the reports for an attempt, so those are always compared again.
        unreported.formUnion(image.restoringTopics.map(\.id))
        var count = 0
        for id in unreported.sorted(by: TopicID.isOrdered) where count < Self.partitionsPerReportMax
        {
            guard let topic = image.deletedTopic(id), topic.restore?.phase != .restored,
                let copies = copies(of: topic, prepared)
            else {
                unreported.remove(id)
                continue
            }
            let stored = topic.copies(of: node.configuration.nodeID)
            if copies.merged(with: stored) == stored {
                unreported.remove(id)
            } else {
                report.topics.append(copies)
                count += copies.partitions.count
            }
        }
        guard !report.topics.isEmpty || !report.commits.isEmpty else { return }
        let request = ReportDeletedTopicsRequest(
            brokerID: node.configuration.nodeID.rawValue, brokerEpoch: brokerEpoch.rawValue,
            report: report)
        isReportInFlight = true
        // The outcome does not matter: a later pass repeats the report unless the metadata contains it.
        channel.send(request, versions: 0...0, timeout: .seconds(5)) { [weak self] _ in
            guard let self else { return }
            self.isReportInFlight = false
            if !self.commits.isEmpty { self.startPass() }
        }
    }

    /// Returns this broker's report about a topic. Returns nil if the broker had no replica of the topic, if the end
    /// of a log is unknown, or if some of its replicas are not yet prepared for the attempt in progress.
    private func copies(
        of topic: DeletedTopic, _ prepared: [PartitionKey: PreparedLog]
    ) -> DeletedTopicReport.TopicCopies? {
        var copies = DeletedTopicReport.TopicCopies(topicID: topic.id.uuid)
        if let attempt = topic.attemptInProgress {
            copies.attempt = attempt.number
            copies.brokerEpoch = brokerEpoch.rawValue
        }
        for index in topic.partitions(on: node.configuration.nodeID) {
            let key = PartitionKey(topic.id, index)
            let retained = storage.deletedLog(key)?.log
            // A power failure may have lost the log's offsets. The next attempt recovers the offsets from the log, so
            // the controller must not conclude before that attempt that the copy is unavailable.
            if copies.attempt == 0, let retained, retained.hasFiles, retained.state == nil {
                return nil
            }
            var copy = Copy(
                index: index, endOffset: endOffset(of: retained),
                highWatermark: retained?.highWatermark.rawValue ?? 0)
            copies.sizeBytes += retained?.size ?? 0
            if copies.attempt != 0 {
                guard let log = prepared[key], log.attempt == copies.attempt else { return nil }
                copies.sizeBytes += log.size
                update(&copy, with: log)
            }
            copies.partitions.append(copy)
        }
        return copies.partitions.isEmpty ? nil : copies
    }

    private func endOffset(of retained: DeletedLog?) -> Int64 {
        // A log that never had a record has no files, but an offline directory may hide a log.
        guard let retained else { return storage.hasOffline ? Copy.unavailable : 0 }
        guard retained.hasFiles else { return Copy.gone }
        return retained.endOffset?.rawValue ?? Copy.unavailable
    }

    private func update(_ copy: inout Copy, with log: PreparedLog) {
        copy.highWatermark = max(copy.highWatermark, log.highWatermark.rawValue)
        switch log.outcome {
        case .inPlace(let start, let end, let lastEpoch, let hasOpenTransactions):
            copy.startOffset = start.rawValue
            copy.endOffset = end.rawValue
            copy.lastEpoch = lastEpoch?.rawValue ?? -1
            copy.hasOpenTransactions = hasOpenTransactions
        case .noFiles: copy.endOffset = min(copy.endOffset, 0)
        case .unreadable: copy.endOffset = Copy.gone
        case .unavailable: copy.endOffset = Copy.unavailable
        }
    }
}

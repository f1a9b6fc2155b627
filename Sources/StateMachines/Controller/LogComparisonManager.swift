internal import Metadata
public import Model

/// The progress of the elections that compare logs, for the controller's log and metrics.
public struct LogComparisonProgress: Hashable, Sendable {
    /// A group of partitions, summarized for one log line.
    public struct Partitions: Hashable, Sendable {
        public private(set) var count = 0
        /// The first partition of the group.
        public private(set) var example: TopicPartition?
        /// The brokers that have not reported their logs of these partitions, in ascending order.
        public private(set) var missingBrokers: [BrokerID] = []

        mutating func add(_ partition: TopicPartition, missing: [BrokerID]) {
            count += 1
            example = example ?? partition
            guard !missing.allSatisfy(missingBrokers.contains) else { return }
            missingBrokers = Set(missingBrokers + missing).sorted()
        }
    }

    /// The partitions that have an available replica, but have waited for other replicas for at least a second.
    public internal(set) var waiting = Partitions()
    /// The partitions that elected a leader after all replicas were compared.
    public internal(set) var compared = Partitions()
    /// The partitions that elected a leader although some replicas were missing.
    public internal(set) var timedOut = Partitions()

    public init() {}
}

/// The elections of leaderless partitions whose candidates restarted uncleanly (decision 0138). Such a candidate may
/// have returned from an old volume snapshot, so the controller collects the log ends of all replicas and elects the
/// longest log.
///
/// The active controller keeps this state in memory. A new controller finds the unverified brokers in the metadata,
/// requests the log ends again and restarts the timeouts.
struct LogComparisonManager: Sendable {
    /// The longest interval between two runs while any broker has unverified logs.
    static let runInterval = Duration.seconds(1)

    private struct Comparison: Sendable {
        let leaderEpoch: LeaderEpoch
        /// The time since which a candidate has been available, or nil while no candidate is available.
        var waitingSince: Instant?
        var reports: [BrokerID: (brokerEpoch: BrokerEpoch, logEnd: ReplicaLogEnd)] = [:]
    }

    private var comparisons: [PartitionKey: Comparison] = [:]
    /// The log ends that each active broker has yet to report.
    private(set) var requests: [BrokerID: [LogEndRequest]] = [:]
    /// When `run` is due, or nil if no broker has unverified logs.
    var nextRun: Instant?
    /// The outcome of the last run, until the driver takes it.
    var progress: LogComparisonProgress?

    /// Stores a broker's reports. A report for another leader epoch is ignored, because the log may have changed.
    mutating func record(_ logEnds: [ReplicaLogEnd], from broker: BrokerID, epoch: BrokerEpoch) {
        for logEnd in logEnds
        where comparisons[logEnd.request.key]?.leaderEpoch == logEnd.request.leaderEpoch {
            comparisons[logEnd.request.key]?.reports[broker] = (epoch, logEnd)
        }
    }

    /// Elects a leader for each partition whose comparison is complete or has timed out, and lists the missing reports.
    mutating func run(in draft: inout MetadataDraft, timeout: Duration, now: Instant) {
        let unverified = draft.image.allBrokers.filter(\.hasUnverifiedLogs).map(\.id)
        guard !unverified.isEmpty || nextRun != nil else { return }
        let previous = comparisons
        (comparisons, requests, progress) = ([:], [:], LogComparisonProgress())
        nextRun = unverified.isEmpty ? nil : now + Self.runInterval
        guard !unverified.isEmpty else { return }
        let before = draft.image
        before.forEachPartition { topic, key, partition in
            guard partition.leader == nil, partition.replicas.count > 1,
                partition.electionCandidates.contains(where: unverified.contains)
            else { return }
            let known = previous[key].flatMap { $0.leaderEpoch == partition.leaderEpoch ? $0 : nil }
            comparisons[key] = known ?? Comparison(leaderEpoch: partition.leaderEpoch)
            advance(partition, key, of: topic.name, in: &draft, timing: (timeout, now))
        }
        draft.markLogsVerified(among: unverified)
    }

    private mutating func advance(
        _ partition: PartitionImage, _ key: PartitionKey, of topic: Identifier,
        in draft: inout MetadataDraft, timing: (timeout: Duration, now: Instant)
    ) {
        let now = timing.now
        let missing = missingReplicas(of: partition, key, of: topic, in: draft)
        for broker in missing
        where draft.isAcceptable(broker, for: partition)
            && requests[broker, default: []].count < LogEndRequest.countMax
        {
            requests[broker, default: []].append(
                LogEndRequest(key: key, leaderEpoch: partition.leaderEpoch))
        }
        guard let longest = longestLog(of: partition, key, in: draft) else {
            comparisons[key]?.waitingSince = nil
            return
        }
        let since = comparisons[key]?.waitingSince ?? now
        comparisons[key]?.waitingSince = since
        let name = TopicPartition(topic, key.partition)
        guard missing.isEmpty || now - since >= timing.timeout else {
            nextRun = min(nextRun ?? now, since + timing.timeout)
            if now - since >= Self.runInterval { progress?.waiting.add(name, missing: missing) }
            return
        }
        guard draft.records.count < LogEndRequest.countMax else {
            // The next run elects the remaining leaders, so that the records fit in one batch.
            nextRun = now
            return
        }
        var change = draft.change(of: partition, key, in: topic)
        change.longestLog = longest
        draft.append(change)
        if missing.isEmpty {
            progress?.compared.add(name, missing: [])
        } else {
            progress?.timedOut.add(name, missing: missing)
        }
    }

    /// Returns the replicas for whose reports the election waits.
    ///
    /// The election also waits for replicas that are not eligible, because all eligible replicas may have been
    /// restored. A topic that allows unclean elections prefers availability, and waits only for active brokers.
    private func missingReplicas(
        of partition: PartitionImage, _ key: PartitionKey, of topic: Identifier,
        in draft: MetadataDraft
    ) -> [BrokerID] {
        let candidates = partition.electionCandidates
        let waitsForInactive = !draft.allowsUncleanElection(in: topic)
        return partition.replicas.filter { broker in
            guard let registration = draft.image.broker(broker) else { return false }
            // An Apache Kafka broker reports no log ends, but is elected when it returns if it is a candidate.
            guard registration.isMartlet || candidates.contains(broker) else { return false }
            guard draft.isAcceptable(broker, for: partition) else { return waitsForInactive }
            return logEnd(of: key, on: broker, in: draft) == nil
        }
    }

    private func logEnd(of key: PartitionKey, on broker: BrokerID, in draft: MetadataDraft)
        -> ReplicaLogEnd?
    {
        guard let report = comparisons[key]?.reports[broker],
            report.brokerEpoch == draft.image.broker(broker)?.epoch,
            report.logEnd.request.leaderEpoch == draft.image.partition(key)?.leaderEpoch
        else { return nil }
        return report.logEnd
    }

    /// Returns the best leader according to the reports so far, or nil if no candidate is available. Among equal logs,
    /// the first candidate in the replica list wins.
    func longestLog(of partition: PartitionImage, _ key: PartitionKey, in draft: MetadataDraft)
        -> BrokerID?
    {
        let candidates = partition.electionCandidates
        let available = partition.replicas.filter { draft.isAcceptable($0, for: partition) }
        let reports = available.compactMap { broker in
            logEnd(of: key, on: broker, in: draft).map { (broker: broker, logEnd: $0) }
        }
        guard var best = reports.first(where: { candidates.contains($0.broker) }) else {
            return available.first(where: candidates.contains)
        }
        for report in reports
        where candidates.contains(report.broker) && report.logEnd.isLonger(than: best.logEnd) {
            best = report
        }
        for report in reports
        where !candidates.contains(report.broker) && report.logEnd.supersedes(best.logEnd) {
            best = report
        }
        return best.broker
    }
}

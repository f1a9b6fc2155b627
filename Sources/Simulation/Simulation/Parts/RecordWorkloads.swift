internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// The producers and consumers of a randomized (swarm) simulation. They use one topic that retains all records. They
/// also use a separate topic for each mechanism that removes records, such as compaction, retention and DeleteRecords.
final class RecordWorkloads: SwarmPart {
    static let withoutSyncs = ("flush.before.ack", "false")

    /// The topic that retains all records.
    let messages: Workload
    /// A compacted topic whose keys are overwritten.
    private let balances: Workload?
    /// A compacted topic that receives tombstones.
    private let profiles: Workload?
    /// A topic with `retention.bytes`.
    private let metrics: Workload?
    private let retentionBytes: Int
    /// A topic that receives DeleteRecords requests.
    private let inbox: Workload?
    /// A topic with `flush.before.ack=false`.
    private let clicks: Workload?

    private let cluster: SimulatedCluster
    private let selection: SwarmSelection
    private var tombstones: TombstoneProducer?
    private var isStopped = false
    private var hasDeletedRecords = false

    init(on cluster: SimulatedCluster, _ selection: SwarmSelection) {
        self.cluster = cluster
        self.selection = selection
        let padding = selection.has(.largeRecords) ? 1_200 : 0
        let segments = [
            ("internal.segment.bytes", padding > 0 ? "8192" : "1024"),
            ("index.interval.bytes", "256"),
        ]
        func topic(
            _ name: Identifier, for feature: Feature, _ settings: [(String, String)],
            keyCount: Int? = nil, allowsRetention: Bool = false
        ) -> Workload? {
            guard selection.has(feature) else { return nil }
            return Workload(
                on: cluster, topic: name, partitionCount: 1, settings: settings,
                isVolatile: feature == .unsyncedTopics, keyCount: keyCount,
                allowsRetention: allowsRetention, paddingBytes: padding)
        }
        messages = Workload(
            on: cluster, topic: "messages", partitionCount: 2, settings: segments,
            paddingBytes: padding)
        balances = topic("balances", for: .compaction, Self.compaction(), keyCount: 7)
        let isTrimmed = selection.has(.deleteRecords) && cluster.isChosen(oneIn: 3)
        profiles = topic(
            "profiles", for: .compaction,
            Self.compaction(policy: isTrimmed ? "compact,delete" : "compact"),
            allowsRetention: isTrimmed)
        // With a limit of 0, retention also deletes the active segment.
        retentionBytes = selection.has(.retention) && cluster.isChosen(oneIn: 3) ? 0 : 2_048
        let limit = ("retention.bytes", "\(retentionBytes)")
        metrics = topic("metrics", for: .retention, segments + [limit], allowsRetention: true)
        inbox = topic("inbox", for: .deleteRecords, segments, allowsRetention: true)
        clicks = topic("clicks", for: .unsyncedTopics, segments + [Self.withoutSyncs])
        cluster.checker.setRetentionBytes(retentionBytes, of: "metrics")
    }

    /// Returns the configuration of a topic that is compacted several times per second.
    static func compaction(policy: String = "compact") -> [(String, String)] {
        [
            ("cleanup.policy", policy), ("internal.segment.bytes", "1024"),
            ("min.cleanable.dirty.ratio", "0.01"), ("delete.retention.ms", "200"),
            ("index.interval.bytes", "256"),
        ]
    }

    var workloads: [Workload] {
        [messages] + [balances, profiles, metrics, inbox, clicks].compactMap { $0 }
    }

    /// The topics whose producers number the records that they send. `ProduceConsumeHistory` needs these numbers, so it
    /// can check only these topics.
    private var numbered: [Workload] { workloads.filter { $0 !== profiles } }

    func start() {
        for workload in numbered {
            let rack = ClusterSpec.rack(of: cluster.pick(cluster.brokers).id)
            workload.startReading(in: selection.has(.followerFetching) ? rack : "")
            let kind: ProducerKind =
                workload === messages ? .idempotent : cluster.pick([.idempotent, .atLeastOnce])
            // A slow producer lets a log without retained bytes stay empty for a while.
            let isSlow = workload === metrics && retentionBytes == 0
            workload.start(1, every: .milliseconds(isSlow ? 900 : 110), burstMax: 5, kind: kind)
        }
        if let profiles {
            tombstones = TombstoneProducer(on: cluster.makeClient(), topic: profiles.topic)
            tombstones?.start()
        }
        if let inbox { deleteRecordsRepeatedly(of: inbox, keeping: 0...20) }
        if let profiles, profiles.history.allowsRetention {
            deleteRecordsRepeatedly(of: profiles, keeping: 60...200)
        }
    }

    /// Sends a DeleteRecords request several times per second, so that some requests coincide with each fault. Several
    /// requests can be pending at once, so a request that waits for a failed leader does not delay the requests to the
    /// next leader.
    private func deleteRecordsRepeatedly(of workload: Workload, keeping kept: ClosedRange<Int>) {
        cluster.time.schedule(after: .milliseconds(cluster.randomInt(100...400))) { [weak self] in
            guard let self, !isStopped else { return }
            let partition = workload.partitions[0]
            let end = cluster.checker.committedEnd(of: partition) - Int64(cluster.randomInt(kept))
            workload.deleteRecords(of: partition, upTo: max(end, .zero), pendingMax: 16) {
                [weak self] in
                self?.hasDeletedRecords = true
            }
            deleteRecordsRepeatedly(of: workload, keeping: kept)
        }
    }

    func inject(_ fault: Fault) -> Bool {
        guard fault == .leaderIsolation, cluster.plan.controllers.count >= 3 else { return false }
        IsolatedLeaderCheck(of: messages, on: cluster).run(
            checksReads: !selection.has(.followerFetching))
        return true
    }

    func stop() {
        isStopped = true
        tombstones?.stop()
        for workload in workloads { workload.stopSending() }
    }

    func isDone() -> Bool {
        workloads.allSatisfy { $0.isIdle && $0.admin.isIdle } && tombstones?.isIdle != false
    }

    func verify() {
        let checker = cluster.checker
        cluster.expect(
            .damageIsRepaired, checker.unrepairedCorruption(of: messages.partitions) ?? ""
        ) { checker.unrepairedCorruption(of: messages.partitions) == nil }
        Workload.check(numbered, on: cluster)
    }

    var usedFeatures: [Feature] {
        let checker = cluster.checker
        let effects: [(Feature, Bool)] = [
            (.compaction, profiles?.partitions.contains(where: checker.wasCompacted) == true),
            (
                .retention,
                metrics.map { checker.highestStart(of: $0.partitions[0]) > .zero } == true
            ),
            (.deleteRecords, hasDeletedRecords),
            (.unsyncedTopics, clicks?.history.acknowledgedCount ?? 0 > 0),
        ]
        let settings = [Feature.minISROne, .followerFetching, .largeRecords, .journal].filter(
            selection.has)
        return effects.filter(\.1).map(\.0) + (messages.history.readCount > 0 ? settings : [])
    }
}

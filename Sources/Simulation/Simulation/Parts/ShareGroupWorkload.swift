internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// The share group of a swarm run. Members accept, release and reject records, and they join, leave and crash. After
/// the faults, every record must be acknowledged or archived.
final class ShareGroupWorkload: SwarmPart {
    static let lock = Duration.seconds(3)
    static let deliveriesMax: Int16 = 6
    static let group: Identifier = "sharers"
    /// The broker settings that let locks and sessions expire, and the state topic shrink, within a run.
    static let brokerSettings = [
        "share.coordinator.state.topic.num.partitions=3",
        "share.coordinator.snapshot.update.records.per.snapshot=10",
        "share.coordinator.state.topic.prune.interval.ms=1000",
        "group.share.min.record.lock.duration.ms=1000",
        "group.share.record.lock.duration.ms=\(lock.inMilliseconds)",
        "group.share.delivery.count.limit=\(deliveriesMax)",
        "group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=500",
        "group.share.min.session.timeout.ms=5000", "group.share.session.timeout.ms=5000",
        "group.share.initialize.retry.interval.ms=1000",
    ]
    private static let memberMax = 3

    private let cluster: SimulatedCluster
    private let workload: Workload
    private let history: ShareGroupHistory
    private let probe: ShareStartOffsetProbe
    private var members: [SimulatedShareConsumer] = []
    private var memberCount = 0

    init(on cluster: SimulatedCluster) {
        self.cluster = cluster
        workload = Workload(on: cluster, topic: "jobs", partitionCount: 2)
        history = ShareGroupHistory(
            lockDuration: Self.lock, deliveriesMax: Self.deliveriesMax
        ) { [checker = cluster.checker] in checker.report($0, $1) }
        cluster.checker.observeShareTraffic(for: history)
        probe = ShareStartOffsetProbe(
            on: cluster.makeClient(), group: Self.group, workload, history: history)
    }

    var workloads: [Workload] { [workload] }

    func start() {
        workload.admin.configure(
            Self.group, "share.auto.offset.reset", "earliest", isGroup: true)
        cluster.waitUntil("the share group is configured") { workload.admin.isIdle }
        // Give every broker time to apply the group's configuration.
        cluster.time.advance(.milliseconds(300))
        workload.start(1, every: .milliseconds(110), burstMax: 3)
        join()
        probe.start()
    }

    private func join() {
        let member = SimulatedShareConsumer(
            on: cluster.makeClient(), number: memberCount, group: Self.group,
            topic: workload.topic, lockDuration: Self.lock, timeline: cluster.timeline
        )
        memberCount += 1
        members.append(member)
        member.start()
    }

    func performRandomOperation() {
        guard cluster.isChosen(oneIn: 4) else { return }
        guard members.count > cluster.randomInt(1...Self.memberMax - 1) else { return join() }
        let member = members.remove(at: cluster.randomInt(0...members.count - 1))
        if cluster.isChosen(oneIn: 2) { member.leave() } else { member.crash() }
    }

    func stop() {
        workload.stopSending()
        for member in members { member.acceptAllRecords() }
    }

    func isDone() -> Bool { workload.isIdle }

    func verify() {
        let hasSettled = cluster.expect(
            .sharesSettle,
            "the share start offsets only reached \(workload.partitions.map { history.start(of: $0).rawValue })"
        ) {
            workload.partitions.allSatisfy { history.start(of: $0) >= workload.history.end(of: $0) }
        }
        probe.stop()
        for member in members { member.crash() }
        for partition in workload.partitions where hasSettled {
            guard let key = cluster.checker.key(of: partition) else { continue }
            history.verify(workload.history.acknowledgedOffsets(of: partition), of: partition, key)
        }
    }

    var usedFeatures: [Feature] { history.doneCount > 0 ? [.shareGroups] : [] }
}

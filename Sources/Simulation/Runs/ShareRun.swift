internal import Model

/// The share group run for one seed. Members accept, release and reject records, and they join, leave, crash and lose
/// power while brokers are killed, paused and isolated. After all faults are healed, every record must be acknowledged
/// or archived.
///
/// In half of the seeds, the group uses `read_committed` and a transactional producer writes to its topic.
public final class ShareRun {
    /// The node to fail while a partition leader writes share state to the share coordinator.
    public enum Victim: CaseIterable, Sendable {
        case leader
        case coordinator
        case both
        /// The leader keeps running but is isolated from the other brokers. Members can still reach it.
        case leaderAlone
    }

    static let faultTime = Duration.seconds(15)
    static let settlingMax = Duration.seconds(60)
    static let memberMax = 4
    static let lock = Duration.seconds(3)
    static let deliveriesMax: Int16 = 6
    static let group: Identifier = "sharers"

    public let cluster: SimulatedCluster
    public let book: ShareBook
    private let workload: Workload
    private let admin: SimulatedAdmin
    private let probe: ShareProbe
    private var members: [SimulatedShareMember] = []
    private var memberCount = 0
    private var faultCount = 0
    /// The only kind of fault to inject, or nil to inject all kinds.
    private let victim: Victim?
    public private(set) var ambushCount = 0
    /// The transaction history, or nil if the group uses `read_uncommitted`.
    private let transactions: TransactionBook?
    private var transactor: SimulatedTransactor?
    /// The records already delivered. The transaction check counts a redelivered record only once.
    private var seen: Set<String> = []

    /// - Parameters:
    ///   - victim: If set, the only injected fault is the failure of this node during a share state write.
    ///   - records: Whether to record the timeline.
    public init(seed: UInt64, _ victim: Victim? = nil, records: Bool = true) {
        self.victim = victim
        var plan = ClusterPlan.combined(3)
        plan.settings = [
            "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
            "share.coordinator.state.topic.num.partitions=3",
            "share.coordinator.snapshot.update.records.per.snapshot=10",
            "share.coordinator.state.topic.prune.interval.ms=1000",
            "group.share.min.record.lock.duration.ms=1000",
            "group.share.record.lock.duration.ms=\(Self.lock.inMilliseconds)",
            "group.share.delivery.count.limit=\(Self.deliveriesMax)",
            "group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=500",
            "group.share.min.session.timeout.ms=5000", "group.share.session.timeout.ms=5000",
            "group.share.initialize.retry.interval.ms=1000",
        ]
        let cluster = SimulatedCluster(seed: seed, plan)
        self.cluster = cluster
        cluster.beginRun(records: records)
        let report: (Rule, String) -> Void = { [checker = cluster.checker] in
            checker.report($0, $1)
        }
        let book = ShareBook(lock: Self.lock, deliveriesMax: Self.deliveriesMax, report: report)
        self.book = book
        let isCommitted = victim == nil && cluster.draw(0...1) == 0
        transactions = isCommitted ? TransactionBook(report: report) : nil
        cluster.checker.listen(for: book)
        let workload = Workload(on: cluster, topic: "orders", partitionCount: 3)
        self.workload = workload
        admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
        probe = ShareProbe(on: cluster.makeClient(), group: Self.group, workload, book: book)
    }

    deinit { cluster.end() }

    /// A one-line summary of the run.
    public var summary: String {
        "\(cluster.verdict), share group, \(cluster.time.eventCount) events in "
            + "\(cluster.timeline.elapsed) s, \(faultCount) faults, \(memberCount) members, "
            + "\(book.deliveryCount) deliveries, \(book.doneCount) acknowledged, trace "
            + String(cluster.time.trace.hash, radix: 16)
    }

    // MARK: Running

    /// Runs the seed to completion or to the first violation.
    public func play() {
        // An isolated leader is replaced only after its broker session expires, so wait longer between faults.
        let pauses = victim == .leaderAlone ? 3_000...5_000 : 200...2_000
        cluster.play(workload, faultTime: Self.faultTime, pauses: pauses) {
            begin()
        } strike: {
            strike()
        } recover: {
            recover()
        }
    }

    private func begin() {
        admin.configure(Self.group, "share.auto.offset.reset", "earliest", isGroup: true)
        if transactions != nil {
            admin.configure(Self.group, "share.isolation.level", "read_committed", isGroup: true)
        }
        _ = cluster.time.pass(atMost: .seconds(5)) { admin.isIdle }
        // Give every broker time to apply the group's configuration.
        cluster.time.pass(.milliseconds(500))
        workload.start(1, every: .milliseconds(20))
        if let transactions {
            let producer = SimulatedTransactor(
                on: cluster.makeClient(), id: "t", life: 1, workload,
                raisesEpoch: cluster.draw(0...1) == 0, book: transactions,
                timeline: cluster.timeline)
            transactor = producer
            producer.start()
        }
        for _ in 0..<2 { join() }
        probe.start()
    }

    private func join() {
        let member = SimulatedShareMember(
            on: cluster.makeClient(), number: memberCount, group: Self.group,
            topic: workload.topic, lock: Self.lock, timeline: cluster.timeline)
        member.onRecord = { [weak self] text, place, offset in
            guard let self, let transactions, seen.insert("\(place)@\(offset.rawValue)").inserted
            else { return }
            transactions.read(text)
        }
        memberCount += 1
        members.append(member)
        member.start()
    }

    private func strike() {
        faultCount += 1
        if let victim {
            cluster.makePeace()
            // Spread the leaders. A broker that leads both the partition and its state sends no request.
            admin.electPreferredLeaders()
            return ambush(victim)
        }
        let node = cluster.nodes[cluster.draw(0...cluster.nodes.count - 1)]
        guard node.isRunning else { return node.start() }
        if node.isPaused { return node.resume() }
        switch cluster.draw(0...14) {
        case 0, 1: node.kill()
        case 2: node.losePower()
        case 3: node.pause()
        case 4: cluster.isolate(node)
        case 5, 6: if members.count < Self.memberMax { join() }
        case 7: if members.count > 1 { drawMember().leave() }
        case 8: if members.count > 1 { drawMember().crash() }
        case 9: if members.count > 1 { drawMember().losePower() }
        case 10: admin.electPreferredLeaders()
        case 11, 12: ambush(Victim.allCases[cluster.draw(0...3)])
        default: cluster.makePeace()
        }
    }

    /// Fails `victim` at or shortly after the next WriteShareGroupState request. The state may already be persisted by
    /// then, with the response still in flight.
    private func ambush(_ victim: Victim) {
        let pause = Duration.microseconds(Int64(cluster.draw(0...3_000)))
        cluster.checker.whenShareStateIsSent { [unowned self] leader, coordinator in
            cluster.checker.whenShareStateIsSent { _, _ in }
            ambushCount += 1
            cluster.time.schedule(after: pause) { [unowned self] in
                for node in cluster.nodes {
                    switch victim {
                    case .leader: if node.id == leader { node.kill() }
                    case .coordinator: if node.id == coordinator { node.kill() }
                    case .both: if node.id == leader || node.id == coordinator { node.kill() }
                    case .leaderAlone: if node.id == leader { cluster.isolate(node) }
                    }
                }
            }
        }
    }

    private func drawMember() -> SimulatedShareMember {
        members.remove(at: cluster.draw(0...members.count - 1))
    }

    private func recover() {
        cluster.checker.whenShareStateIsSent { _, _ in }
        cluster.makePeace()
        guard !cluster.time.isHalted else { return }
        for member in members { member.settleDown() }
        transactor?.finish()
        guard expect(workload.stop(), "the producers did not finish") else { return }
        let settles = cluster.time.pass(atMost: Self.settlingMax) { [self] in
            transactor?.isDone != false && transactions?.isAllRead != false
                && workload.partitions.allSatisfy {
                    book.start(of: $0) >= workload.history.end(of: $0)
                }
        }
        let ends = workload.partitions.map {
            "\(book.start(of: $0).rawValue) of \(workload.history.end(of: $0).rawValue)"
        }
        guard expect(settles, "the share start offsets only reached \(ends)") else { return }
        transactions?.judge()
        for place in workload.partitions {
            guard let key = cluster.checker.key(of: place) else { continue }
            book.judge(workload.history.promisedOffsets(of: place), of: place, key)
        }
    }

    private func expect(_ condition: Bool, _ cause: String) -> Bool {
        if !condition, !cluster.time.isHalted { cluster.checker.report(.sharesSettle, cause) }
        return condition
    }
}

internal import ClientRuntime
public import InvariantChecking
internal import Model
internal import SimulatedIO

/// The consumer group simulation for one seed. Members join, leave and crash while brokers are killed and paused. After
/// all faults are healed, all partitions must be assigned and fully consumed within a bounded time.
public final class ConsumerGroupScenario {
    /// The rebalance protocol that the members use.
    public enum Kind: String, CaseIterable, Sendable {
        /// Every member revokes all its partitions on each rebalance.
        case eager
        case cooperative
        /// Static membership. A new member takes over the instance id of one that crashed.
        case `static`
        /// The consumer protocol (KIP-848).
        case consumer
        /// Each member randomly uses either the classic or the consumer protocol.
        case mixed
        /// Threads of a Kafka Streams application, which are assigned tasks (KIP-1071).
        case streams

        /// The rebalance protocols that a seed can select. `streams` is excluded so that existing seeds replay
        /// unchanged.
        static let selectableBySeed = allCases.filter { $0 != .streams }
    }

    static let faultTime = Duration.seconds(30)
    /// The time after the last fault within which all partitions must be assigned. It allows for a crashed member's
    /// session to expire.
    static let convergenceTimeout = Duration.seconds(90)
    static let memberMax = 5
    static let sessionTimeout = Duration.seconds(15)

    public let cluster: SimulatedCluster
    public let history: GroupHistory
    private let kind: Kind
    private let workload: Workload
    private var members: [any SimulatedGroupMember] = []
    private var leavers: [any SimulatedGroupMember] = []
    private var memberCount = 0
    private var faultCount = 0
    /// The start time of the current broker outage, or nil if all broker faults are healed.
    private var outageStart: Instant?

    /// - Parameters:
    ///   - kind: The members' protocol, or nil to derive it from the seed.
    ///   - recordsTimeline: Whether to record the timeline.
    public init(seed: UInt64, _ kind: Kind? = nil, recordsTimeline: Bool = true) {
        let kind = kind ?? Kind.selectableBySeed[Int(seed % UInt64(Kind.selectableBySeed.count))]
        self.kind = kind
        var plan = ClusterSpec.combined(3)
        plan.settings = [
            "offsets.topic.num.partitions=3", "group.initial.rebalance.delay.ms=200",
            "group.consumer.min.heartbeat.interval.ms=200",
            "group.consumer.heartbeat.interval.ms=500",
            "group.consumer.min.session.timeout.ms=10000",
            "group.consumer.session.timeout.ms=15000",
            // In half of the seeds, every target assignment is computed off the event loop.
            "group.consumer.assignor.offload.min.size=\(seed / 5 % 2 == 0 ? 0 : 10_000)",
        ]
        if kind == .streams {
            plan.settings += [
                "group.streams.min.heartbeat.interval.ms=200",
                "group.streams.heartbeat.interval.ms=500",
                "group.streams.min.session.timeout.ms=10000",
                "group.streams.session.timeout.ms=15000",
                "group.streams.initial.rebalance.delay.ms=200",
                "group.streams.num.standby.replicas=1",
            ]
        }
        plan.variesThreadCounts = true
        let cluster = SimulatedCluster(seed: seed, plan)
        self.cluster = cluster
        cluster.beginRun(recordsTimeline: recordsTimeline)
        history = GroupHistory(cluster.timeline) { [checker = cluster.checker] in
            checker.report($0, $1)
        }
        workload = Workload(on: cluster, topic: "orders", partitionCount: 6)
    }

    deinit { cluster.end() }

    /// A one-line summary of the simulation run.
    public var summary: String {
        "\(cluster.verdict), \(kind) group, \(cluster.time.eventCount) events in "
            + "\(cluster.timeline.elapsed) s, \(faultCount) faults, \(memberCount) members, "
            + "\(history.assignmentCount) partitions assigned, \(history.commitCount) commits, trace "
            + String(cluster.time.trace.hash, radix: 16)
    }

    // MARK: Running

    /// Runs the simulation until it completes or an invariant is violated.
    public func execute() {
        cluster.runScenario(workload, faultTime: Self.faultTime, faultIntervals: 300...3_000) {
            workload.start(1, every: .milliseconds(50))
            for _ in 0..<2 { join() }
        } injectFault: {
            injectFault()
        } recover: {
            recover()
        }
    }

    private func join() {
        let member = makeMember()
        memberCount += 1
        members.append(member)
        member.start()
    }

    private func makeMember() -> any SimulatedGroupMember {
        var group = GroupConfiguration(id: "readers")
        switch kind {
        case .eager: group.assignors = [.range]
        case .cooperative: break
        case .static:
            group.instanceID = freeInstance
        case .consumer: group.groupProtocol = .consumer
        case .mixed: if cluster.randomInt(0...1) == 0 { group.groupProtocol = .consumer }
        case .streams:
            return SimulatedStreamThread(
                on: cluster.makeClient(), number: memberCount, group: group.id,
                topic: workload.topic, history: history)
        }
        group.sessionTimeout = Self.sessionTimeout
        group.heartbeatInterval = .milliseconds(500)
        return SimulatedGroupConsumer(
            on: cluster.makeClient(), number: memberCount, group, topic: workload.topic,
            history: history)
    }

    /// The first `group.instance.id` that no current or leaving member uses.
    private var freeInstance: Identifier? {
        let taken = Set((members + leavers).compactMap(\.instanceID))
        return (0..<Self.memberMax).map { "i-\($0)" }.first { !taken.contains($0) }
    }

    private func injectFault() {
        faultCount += 1
        let node = cluster.nodes[cluster.randomInt(0...cluster.nodes.count - 1)]
        guard node.isRunning else { return node.start() }
        if node.isPaused { return node.resume() }
        let choice = cluster.randomInt(0...10)
        if choice <= 3 { noteOutage() }
        switch choice {
        case 0: node.kill()
        case 1: node.losePower()
        case 2: node.pause()
        case 3: cluster.isolate(node)
        case 4, 5, 6: if members.count < Self.memberMax { join() }
        case 7: if members.count > 1 { leave(drawMember()) }
        case 8: if members.count > 1 { drawMember().crash() }
        default: endOutage()
        }
    }

    private func noteOutage() {
        guard outageStart == nil else { return }
        let start = cluster.time.now
        outageStart = start
        cluster.time.schedule(after: Self.sessionTimeout) { [weak self] in
            if let self, outageStart == start { history.sessionsMayHaveExpired() }
        }
    }

    private func endOutage() {
        outageStart = nil
        cluster.healAllFaults()
    }

    private func leave(_ member: any SimulatedGroupMember) {
        leavers.append(member)
        member.leave()
    }

    private func drawMember() -> any SimulatedGroupMember {
        members.remove(at: cluster.randomInt(0...members.count - 1))
    }

    private func recover() {
        endOutage()
        guard !cluster.time.isHalted else { return }
        let topicPartitions = (0..<workload.partitionCount).map {
            TopicPartition(workload.topic, $0)
        }
        let shareCount =
            topicPartitions.count * (kind == .streams ? SimulatedStreamThread.subtopologyCount : 1)
        let count = members.count
        let settles = cluster.time.advance(atMost: Self.convergenceTimeout) { [self] in
            history.ownedCount == shareCount
                && history.partitionCountsByOwner.count == min(count, shareCount)
        }
        guard
            expect(
                settles,
                "the members own \(history.partitionCountsByOwner) of \(shareCount) partitions")
        else {
            return
        }
        guard expect(workload.stop(), "the producers did not finish") else { return }
        guard kind != .streams else { return }
        let isRead = cluster.time.advance(atMost: .seconds(60)) { [self] in
            topicPartitions.allSatisfy { history.position(of: $0) >= workload.history.end(of: $0) }
        }
        _ = expect(isRead, "the group did not consume all records")
    }

    private func expect(_ condition: Bool, _ cause: String) -> Bool {
        if !condition, !cluster.time.isHalted { cluster.checker.report(.groupSettles, cause) }
        return condition
    }
}

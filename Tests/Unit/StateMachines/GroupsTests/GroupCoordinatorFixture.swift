import Bytes
import InternalRecords
import Metadata
import Model

@testable import Groups

extension GroupSettings {
    /// Kafka's defaults, but with no assignment interval for consumer and share groups.
    static var withoutAssignmentDelay: GroupSettings {
        var settings = GroupSettings()
        settings.consumer.assignmentInterval = .zero
        settings.share.assignmentInterval = .zero
        return settings
    }
}

/// A test fixture that drives a `GroupCoordinatorShard` with an in-memory log. Writes are appended immediately, and
/// committed immediately unless `holdsCommits` is set.
final class GroupCoordinatorFixture {
    var shard: GroupCoordinatorShard
    private(set) var now: Instant
    private(set) var log: [GroupRecord] = []
    /// The groups for which the coordinator shard asked to resolve a regex subscription, in request order.
    private(set) var resolutions: [Identifier] = []
    /// The groups that requested an offloaded target assignment. `tasks` holds the computations in flight.
    private(set) var requestedTargets: [Identifier] = []
    var tasks: [TargetAssignmentTask] = []
    var shareCoordinator = FakeShareCoordinator()
    private(set) var replies: [RequestTicket: GroupReply] = [:]
    private(set) var rebalances: [RebalanceSummary] = []
    private(set) var slowWarmups: [SlowWarmup] = []
    /// The writes that are appended but not committed yet.
    private(set) var uncommitted: [GroupWriteCompletion] = []
    var holdsCommits = false
    /// If set, every append fails with this error.
    var failure: ErrorCode?
    private var nextTicket: UInt64 = 0

    /// An entry of the in-memory log: a record or a transaction marker.
    enum LogEntry {
        case record(GroupRecord, in: ProducerID?)
        case end(ProducerID, isCommit: Bool)
    }
    private(set) var stored: [LogEntry] = []

    init(
        _ settings: GroupSettings = .withoutAssignmentDelay, loading log: [LogEntry] = [],
        at now: Instant = Instant(nanoseconds: 1_000_000_000),
        image: MetadataImage = MetadataImage()
    ) {
        self.now = now
        shard = GroupCoordinatorShard(settings: settings, seed: 1)
        shard.image = image
        stored = log
        for entry in log {
            switch entry {
            case .record(let record, let producer):
                shard.load(record, in: producer)
                self.log.append(record)
            case .end(let producer, let isCommit):
                shard.transactionEnded(producer, isCommit: isCommit)
            }
        }
        perform(shard.loaded(now: now, time: time))
    }

    /// The offset of the wall clock from the monotonic clock.
    var clockOffset = Duration.zero

    var time: Timestamp {
        Timestamp(now.nanoseconds / 1_000_000 + clockOffset.inMilliseconds)
    }

    /// Simulates a failover: returns a new coordinator that has loaded this one's log.
    func failOver() -> GroupCoordinatorFixture {
        GroupCoordinatorFixture(shard.settings, loading: stored, at: now, image: shard.image)
    }

    /// Appends a transaction marker and applies it to the shard.
    @discardableResult
    func end(_ producer: ProducerID, isCommit: Bool) -> [Identifier] {
        stored.append(.end(producer, isCommit: isCommit))
        return shard.transactionEnded(producer, isCommit: isCommit)
    }

    /// Starts the pending target assignment computations, as the coordinator's driver does after each event. Returns
    /// the number started.
    @discardableResult
    func beginTargets() -> Int {
        let begun = requestedTargets.compactMap { shard.beginTargetTask(of: $0) }
        requestedTargets = []
        tasks += begun
        return begun.count
    }

    /// Runs the target assignment computations in flight and passes their results to the coordinator shard.
    func endTargets() {
        let computed = tasks.map { $0.run() }
        tasks = []
        for target in computed { perform(shard.targetComputed(target, now: now, time: time)) }
    }

    @discardableResult
    func submit(
        _ body: (inout GroupCoordinatorShard, RequestTicket, Instant, Timestamp) -> [GroupEffect]
    ) -> RequestTicket {
        let ticket = RequestTicket(nextTicket)
        nextTicket += 1
        perform(body(&shard, ticket, now, time))
        return ticket
    }

    func perform(_ effects: [GroupEffect]) {
        for effect in effects {
            switch effect {
            case .reply(let ticket, let reply):
                precondition(replies[ticket] == nil, "a request must get only one response")
                replies[ticket] = reply
            case .write(let records, let producer, let then):
                if let failure {
                    perform(shard.failed(then, failure, now: now, time: time))
                    continue
                }
                log += records
                stored += records.map { .record($0, in: producer?.id) }
                shard.appended(records, by: producer)
                uncommitted.append(then)
                if !holdsCommits { commitLog() }
            case .computeTarget(let group): requestedTargets.append(group)
            case .resolve(let group): resolutions.append(group)
            case .changeShareState(let task):
                shareCoordinator.waiting.append(task)
                if !shareCoordinator.isPaused { changeStates() }
            case .rebalanced(_, let rebalance):
                rebalances.append(rebalance)
            case .warmupIsSlow(_, let warmup): slowWarmups.append(warmup)
            }
        }
        checkCounts()
    }

    /// Commits all appended writes.
    func commitLog() {
        let ready = uncommitted
        uncommitted = []
        for write in ready { perform(shard.committed(write, now: now, time: time)) }
    }

    /// Advances the clock, firing each timer at its due time.
    func advanceTime(_ length: Duration) {
        let end = now + length
        while let next = shard.nextDeadline, next <= end {
            now = max(now, next)
            perform(shard.timePassed(now: now, time: time))
        }
        now = end
    }

    // MARK: Client requests

    func join(
        _ group: Identifier = "g", _ member: Identifier = "", instance: Identifier? = nil,
        protocols: [Identifier] = ["range"], requiresKnownMemberID: Bool = true,
        change: (inout JoinRequest) -> Void = { _ in }
    ) -> RequestTicket {
        var request = JoinRequest(group)
        request.memberID = member
        request.instanceID = instance
        request.client = GroupClientInfo(id: "c", host: "/h")
        request.sessionTimeout = .seconds(10)
        request.rebalanceTimeout = .seconds(60)
        request.protocolType = "consumer"
        request.protocols = protocols.map { ClassicProtocol($0, Self.subscription(["t"])) }
        request.requiresKnownMemberID = requiresKnownMemberID
        change(&request)
        let submitted = request
        return submit { $0.join(submitted, $1, now: $2, time: $3) }
    }

    func sync(
        _ group: Identifier = "g", _ member: Identifier, _ generation: Int32,
        _ assignments: [Identifier: String] = [:]
    ) -> RequestTicket {
        var request = SyncRequest(group)
        request.member = MemberIdentity(member, generation: generation)
        request.assignments = assignments.sorted { $0.key < $1.key }
            .map { ($0.key, SharedBytes(utf8: $0.value)) }
        let submitted = request
        return submit { $0.sync(submitted, $1, now: $2, time: $3) }
    }

    func heartbeat(
        _ group: Identifier = "g", _ member: Identifier, _ generation: Int32,
        instance: Identifier? = nil
    ) -> ErrorCode? {
        let claim = MemberIdentity(member, instanceID: instance, generation: generation)
        let ticket = submit { $0.heartbeat(group, claim, $1, now: $2, time: $3) }
        guard case .error(let error, _)? = replies[ticket] else { return nil }
        return error
    }

    func commit(
        _ group: Identifier = "g", _ claim: MemberIdentity = MemberIdentity(""),
        _ offset: Int64 = 5,
        topic: Identifier = "t", key: PartitionKey = PartitionKey(.zero, 0), metadata: String = "m",
        retention: Duration? = nil
    ) -> GroupReply? {
        var request = OffsetCommit(group, claim)
        var entry = OffsetCommitEntry(topic: topic, topicID: key.topicID, partition: key.partition)
        entry.offset = Offset(offset)
        entry.metadata = metadata
        request.entries = [entry]
        request.retention = retention
        let submitted = request
        return replies[submit { $0.commit(submitted, $1, now: $2, time: $3) }]
    }

    func joined(_ ticket: RequestTicket) -> JoinReply? {
        guard case .joined(let reply)? = replies[ticket] else { return nil }
        return reply
    }

    func synced(_ ticket: RequestTicket) -> SyncReply? {
        guard case .synced(let reply)? = replies[ticket] else { return nil }
        return reply
    }

    /// Creates a stable classic group at generation 1 with `count` members. Returns their IDs in join order.
    func makeStableGroup(_ count: Int = 1, group: Identifier = "g") -> [Identifier] {
        let first = (0..<count).map { _ in join(group, requiresKnownMemberID: false) }
        advanceTime(.seconds(10))
        let ids = first.compactMap { joined($0)?.memberID }
        for (index, id) in ids.enumerated().reversed() {
            var shares: [Identifier: String] = [:]
            if index == 0 { for other in ids { shares[other] = "to \(other)" } }
            _ = sync(group, id, 1, shares)
        }
        return ids
    }

    static func subscription(_ topics: [Identifier]) -> SharedBytes {
        var writer = ByteWriter(capacity: 64)
        writer.int16(0)
        writer.int32(Int32(topics.count))
        for topic in topics {
            writer.int16(Int16(topic.utf8.count))
            writer.utf8(topic.text)
        }
        writer.int32(-1)
        return writer.finish()
    }
}

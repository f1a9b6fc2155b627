internal import Balancing
internal import Model

/// The balancer's in-memory state, which lasts for one term of the active controller. Losing this state is safe,
/// because the next controller restarts the timeouts and computes a new plan.
struct BalancerSession: Sendable {
    /// The longest wait before a new plan, while a goal is waiting for a broker or for another reassignment.
    static let retryInterval = Duration.seconds(10)

    private let activatedAt: Instant
    /// The time at which each offline broker was last online, or at which this controller became active.
    private var offlineSince: [BrokerID: Instant] = [:]
    private var onlineBrokers: Set<BrokerID> = []
    /// The last time that a broker went online or offline.
    private(set) var membershipChangedAt: Instant

    /// The inputs of the current plan, or of the plan that is being computed.
    private(set) var inputs: PlanningInputs?
    /// The findings of the current plan, or nil until a plan for `inputs` has been computed.
    private(set) var outcome: PlanningOutcome?
    var queue = MoveQueue()
    /// The time of the last plan or of the last started move, whichever is later.
    private var progressAt: Instant
    /// The time at which a replica of each partition was last copied. Entries expire after the disk cooldown.
    private var movedAt: [PartitionKey: Instant] = [:]

    init(now: Instant) {
        activatedAt = now
        membershipChangedAt = now
        progressAt = now
    }

    // MARK: Brokers

    mutating func brokerChanged(_ id: BrokerID, isOnline: Bool, now: Instant) {
        if isOnline != onlineBrokers.contains(id) { membershipChangedAt = now }
        if isOnline {
            onlineBrokers.insert(id)
            offlineSince[id] = nil
        } else {
            onlineBrokers.remove(id)
            offlineSince[id] = offlineSince[id] ?? now
        }
    }

    /// Returns the liveness of a broker, which need not be registered.
    func liveness(of id: BrokerID, timeout: Duration, now: Instant) -> ClusterLayout.Broker.Liveness
    {
        if onlineBrokers.contains(id) { return .online }
        return now - (offlineSince[id] ?? activatedAt) >= timeout ? .dead : .offline
    }

    /// The brokers that have been registered during this term, sorted by ID.
    var knownBrokers: [BrokerID] { onlineBrokers.union(offlineSince.keys).sorted() }

    // MARK: Plans

    /// Discards the plan if it was computed for other inputs.
    mutating func update(_ inputs: PlanningInputs) {
        guard inputs != self.inputs else { return }
        // A requested rebalance ignores earlier cooldowns, so that it makes the same moves as its dry run.
        if inputs.rebalanceID != nil, inputs.rebalanceID != self.inputs?.rebalanceID {
            movedAt = [:]
        }
        self.inputs = inputs
        outcome = nil
        queue = MoveQueue()
    }

    /// Adopts a plan, unless the inputs have changed since its computation began.
    mutating func accept(_ result: BalancerPlanningResult, now: Instant) {
        guard result.inputs == inputs else { return }
        outcome = result.outcome
        queue = result.queue
        progressAt = now
    }

    /// Returns true if a new plan is due.
    ///
    /// - Parameter isMoving: True if a reassignment of the balancer is in progress.
    func needsPlan(isMoving: Bool, interval: Duration, now: Instant) -> Bool {
        guard let outcome else { return true }
        if isMoving, !queue.isEmpty { return false }
        if !isMoving, queue.isEmpty, outcome.hasMoves { return true }
        let isWaiting = !queue.isEmpty || outcome.isWaiting
        return now - progressAt >= (isWaiting ? min(interval, Self.retryInterval) : interval)
    }

    mutating func moveStarted(_ key: PartitionKey, copiesData: Bool, now: Instant) {
        progressAt = now
        if copiesData { movedAt[key] = now }
    }

    /// Returns the partitions that were copied within the last `cooldown`, and removes older entries.
    mutating func recentlyMoved(within cooldown: Duration, now: Instant) -> Set<PartitionKey> {
        movedAt = movedAt.filter { now - $0.value < cooldown }
        return Set(movedAt.keys)
    }
}

/// The moves of a plan that have not started. A move that cannot start yet goes to the end of the queue.
struct MoveQueue: Sendable {
    /// The moves to examine next, in reverse order.
    private var upcoming: [PartitionMove] = []
    private var postponed: [PartitionMove] = []
    /// The remaining steps of each move that has one step in progress.
    private var continuations: [PartitionKey: PartitionMove] = [:]
    /// The number of bytes that the moves and their continuations copy.
    private(set) var bytes: Int64 = 0

    init(_ moves: [PartitionMove] = []) {
        upcoming = moves.reversed()
        bytes = moves.reduce(0) { $0 + $1.copiedBytes }
    }

    /// The number of moves, excluding continuations.
    var count: Int { upcoming.count + postponed.count }
    var isEmpty: Bool { count == 0 && continuations.isEmpty }
    /// A move that could not start, if there is one.
    var firstPostponed: PartitionMove? { postponed.first }

    /// Queues the postponed moves again if fewer than `count` other moves remain.
    mutating func refill(below count: Int) {
        guard upcoming.count < count else { return }
        upcoming = postponed.reversed() + upcoming
        postponed = []
    }

    mutating func next() -> PartitionMove? {
        guard let move = upcoming.popLast() else { return nil }
        bytes -= move.copiedBytes
        return move
    }

    mutating func postpone(_ move: PartitionMove) {
        postponed.append(move)
        bytes += move.copiedBytes
    }

    /// Stores the remaining steps of a move until its current step has ended.
    mutating func continueLater(_ move: PartitionMove) {
        continuations[move.key] = move
        bytes += move.copiedBytes
    }

    /// Queues the continuations of all partitions that have no step in progress.
    mutating func resumeContinuations(except inProgress: Set<PartitionKey>) {
        let ended = continuations.values.filter { !inProgress.contains($0.key) }
        for move in ended.sorted(by: { $0.key.description < $1.key.description }) {
            continuations[move.key] = nil
            upcoming.append(move)
        }
    }
}

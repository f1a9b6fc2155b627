internal import Bytes
package import Model
internal import Ports
internal import ServerCore

/// The request-level parameters of a fetch, like Kafka's `FetchParams`.
package struct FetchTerms: Sendable {
    package let reader: FetchReader
    /// True if the request comes from a node with a node's privileges, even if it only reads. A consumer sends no
    /// broker epoch.
    package let isByNode: Bool
    package let minBytes: Int
    package let maxBytes: Int
    package let deadline: Instant

    package init(
        reader: FetchReader, isByNode: Bool, minBytes: Int, maxBytes: Int, deadline: Instant
    ) {
        self.reader = reader
        self.isByNode = isByNode
        self.minBytes = minBytes
        self.maxBytes = maxBytes
        self.deadline = deadline
    }

    /// The `maxBytes` that a follower with a full disk sends (decision 0053). The leader still returns the whole first
    /// batch, which the follower uses to test whether it has space again.
    static let fullFollowersBytes = 1

    /// True if the request comes from a follower whose disk is full.
    package var isForFull: Bool { reader.isFollower && maxBytes <= Self.fullFollowersBytes }
}

/// The resolved partitions of a fetch and their current results.
package struct FetchPlan {
    /// Parts by owning shard.
    package var partsByShard: [(shard: Int, parts: [FetchPart])]
    /// One result per target. Targets that could not be resolved to a part keep their initial result.
    package var answers: [FetchAnswer]
    /// True if idle partitions of the fetch session may join the fetch later.
    package let mayGrow: Bool

    package init(
        partsByShard: [(shard: Int, parts: [FetchPart])], answers: [FetchAnswer], mayGrow: Bool
    ) {
        self.partsByShard = partsByShard
        self.answers = answers
        self.mayGrow = mayGrow
    }
}

/// One resolved partition of a fetch, which is passed to that partition's event loop.
package struct FetchPart: Sendable {
    /// Position in the operation's list of targets.
    package let index: Int
    package let key: PartitionKey
    package let target: FetchTarget

    package init(index: Int, key: PartitionKey, target: FetchTarget) {
        self.index = index
        self.key = key
        self.target = target
    }
}

/// A fetch request in progress, similar to Kafka's `DelayedFetch`. It reads its partitions on their event loops and
/// waits until `minBytes` are available or the deadline passes. Confined to the connection's event loop.
///
/// Each round reads every partition. If there is too little data, the operation registers a watch on each loop. The
/// watch fires on the first change since that read and starts the next round. Rounds are numbered so that a late watch
/// from an earlier round is ignored. Idle partitions of the fetch session are not read until they change and join.
package final class FetchOperation: ParkedFetch, FetchWatchListener {
    private enum Phase {
        case reading(missing: Int)
        case waiting
        case answered
    }

    private struct Steps {
        /// Resolves the partitions just before they are read.
        let plan: () -> FetchPlan
        let finish: ([FetchAnswer]) -> Void
    }

    private let home: ReplicaManager
    private let terms: FetchTerms
    /// Nil after completion. The connection retains the operation a little longer, and must not retain the request with
    /// it.
    private var steps: Steps?
    private var plan: FetchPlan?
    private var phase = Phase.answered
    private var round = 0
    private var isOverdue = false
    private var timer: TimerID?
    private var watches: [LoopBound<FetchWatch>] = []
    /// True if targets have joined since the plan was built.
    private var hasGrown = false
    /// The charge for the records that the fetch has copied and keeps while it waits for `minBytes`.
    private var copies: ResponseReservation?

    /// - Parameter finish: Called once, with a result for each target that was read.
    package init(
        home: ReplicaManager, terms: FetchTerms, plan: @escaping () -> FetchPlan,
        finish: @escaping ([FetchAnswer]) -> Void
    ) {
        self.home = home
        self.terms = terms
        steps = Steps(plan: plan, finish: finish)
    }

    package var isAnswered: Bool {
        if case .answered = phase, round > 0 { true } else { false }
    }

    package func begin() {
        isOverdue = terms.deadline <= home.context.loop.now
        read()
    }

    /// Notifies the operation that an idle partition of the session has joined the fetch.
    func targetJoined() {
        guard !hasGrown else { return }
        hasGrown = true
        if case .waiting = phase { wakeSoon() }
    }

    /// Posts the wakeup, so that one read covers all partitions that join in this loop iteration.
    private func wakeSoon() {
        LoopBound(self, on: home.context.loop).postGathered { [round] in $0.woken(round: round) }
    }

    private func read() {
        let isArrival = plan == nil
        if isArrival || hasGrown, let steps { plan = steps.plan() }
        hasGrown = false
        let partsByShard = plan?.partsByShard ?? []
        round += 1
        guard !partsByShard.isEmpty else {
            decide()
            return
        }
        phase = .reading(missing: partsByShard.count)
        let reader = terms.reader
        let limit = terms.maxBytes
        for (shard, parts) in partsByShard {
            guard shard != home.context.index else {
                gathered(home.read(parts, for: reader, limit: limit, isArrival: isArrival))
                continue
            }
            let me = LoopBound(self, on: home.context.loop)
            home.peers[shard].runGathered { replicaManager in
                let results = replicaManager.read(parts, for: reader, limit: limit, isArrival: isArrival)
                me.runGathered { $0.gathered(results) }
            }
        }
    }

    private func gathered(_ results: [(Int, FetchAnswer)]) {
        guard case .reading(let missing) = phase else {
            preconditionFailure("read results arrived outside the reading phase")
        }
        for (index, answer) in results { plan?.answers[index] = answer }
        phase = .reading(missing: missing - 1)
        if missing == 1 { decide() }
    }

    private func decide() {
        if round == 1, needsReadBarrier {
            awaitAcknowledgedWrites()
        } else if isOverdue || isEnough {
            answer()
        } else if hasGrown {
            read()
        } else {
            wait()
        }
    }

    /// True if the response would reach the end of its partitions without records that were already acknowledged. A
    /// consumer that is catching up is not delayed: it needs another fetch anyway.
    private var needsReadBarrier: Bool {
        guard let answers = plan?.answers else { return false }
        return answers.contains { $0.lacksAcknowledged } && !answers.contains { $0.hasMore }
    }

    /// Reads again once the acknowledged records are visible.
    private func awaitAcknowledgedWrites() {
        guard let plan else { preconditionFailure("a fetch must read before it waits") }
        let parts = plan.partsByShard.flatMap(\.parts).filter {
            plan.answers[$0.index].lacksAcknowledged
        }
        let partsByShard = home.context.node.byShard(parts, \.key)
        phase = .reading(missing: partsByShard.count)
        let me = LoopBound(self, on: home.context.loop)
        for (shard, parts) in partsByShard {
            home.peers[shard].runGathered { replicaManager in
                replicaManager.afterAcknowledgedWrites(to: parts.map(\.key)) {
                    me.runGathered { $0.barrierPassed() }
                }
            }
        }
    }

    private func barrierPassed() {
        guard case .reading(let missing) = phase else {
            preconditionFailure("a fetch stays in the reading phase until its barriers have passed")
        }
        phase = .reading(missing: missing - 1)
        if missing == 1 { read() }
    }

    /// True if the results read so far are enough to send the response.
    private var isEnough: Bool {
        guard let plan else { preconditionFailure("a fetch must read before it completes") }
        // A fetch without partitions has nothing to wait for.
        return plan.answers.isEmpty && !plan.mayGrow
            || plan.answers.contains { $0.isUrgent || $0.isFull }
            || plan.answers.reduce(0) { $0 + $1.recordBytes } >= terms.minBytes
    }

    private func wait() {
        phase = .waiting
        // Capture `self` strongly. If no partition is watched, only this timer keeps the parked fetch alive.
        timer = timer ?? home.context.loop.arm(at: terms.deadline) { self.deadlineReached() }
        watches = []
        let me = LoopBound(self, on: home.context.loop)
        let round = self.round
        let reader = terms.reader
        guard let plan else { preconditionFailure("a fetch must read before it waits") }
        let seen = plan.answers
        if terms.minBytes > 1 {
            let memory = seen.reduce(0) {
                $0 + ($1.records.isEmpty ? 0 : UnreadResponses.memory(of: $1.records))
            }
            copies = memory == 0 ? nil : home.context.node.responseBudget.charge(memory)
        }
        let listener = LoopBound<any FetchWatchListener>(self, on: home.context.loop)
        for (shard, parts) in plan.partsByShard {
            guard shard != home.context.index else {
                watches.append(home.watch(parts, past: seen, for: reader, listener, round: round))
                continue
            }
            home.peers[shard].runGathered { replicaManager in
                let watch = replicaManager.watch(parts, past: seen, for: reader, listener, round: round)
                me.runGathered { $0.watched(by: watch, round: round) }
            }
        }
    }

    private func watched(by watch: LoopBound<FetchWatch>, round: Int) {
        guard case .waiting = phase, round == self.round else {
            watch.runGathered { $0.cancel() }
            return
        }
        watches.append(watch)
    }

    /// Starts the next round after a watched partition has changed.
    func woken(round: Int) {
        guard case .waiting = phase, round == self.round else { return }
        cancelWatches()
        read()
    }

    package func interrupt() {
        isOverdue = true
        guard case .waiting = phase else { return }
        answer()
    }

    private func deadlineReached() {
        timer = nil
        isOverdue = true
        guard case .waiting = phase else { return }
        home.context.metrics.fetchExpired(isFollower: terms.reader.isFollower)
        answer()
    }

    package func processEnded() {
        watches = []
        steps = nil
    }

    private func cancelWatches() {
        for watch in watches { watch.runGathered { $0.cancel() } }
        watches = []
    }

    private func answer() {
        phase = .answered
        cancelWatches()
        if let timer { home.context.loop.disarm(timer) }
        timer = nil
        limitTotal()
        let answers = plan?.answers ?? []
        plan = nil
        copies = nil
        steps.take()?.finish(answers)
    }

    /// Trims the results to `maxBytes`, because each loop read with the full limit. The first non-empty result is kept
    /// whole, even if it is one oversized batch (KIP-74).
    private func limitTotal() {
        guard var answers = plan?.answers else { return }
        plan?.answers = []
        defer { plan?.answers = answers }
        var room = terms.maxBytes
        var isFirst = true
        for index in answers.indices where !answers[index].records.isEmpty {
            if !isFirst, answers[index].recordBytes > room {
                answers[index].limitRecords(to: max(room, 0))
            }
            isFirst = false
            room -= answers[index].recordBytes
        }
    }
}

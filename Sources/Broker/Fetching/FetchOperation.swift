internal import Bytes
internal import Model
internal import Ports

/// What a fetch request asks for as a whole.
struct FetchTerms: Sendable {
    let reader: FetchReader
    /// A node asks, with the rights of one, if only to look: a consumer tells no broker epoch.
    let isByNode: Bool
    let minBytes: Int
    let maxBytes: Int
    let deadline: Instant

    /// What a follower asks for at most whose disk is full (decision 0053): that of the first batch, which is sent
    /// whole, it finds out whether there is room again.
    static let fullFollowersBytes = 1

    /// Whether a follower asks that has no room for more.
    var isForFull: Bool { reader.isFollower && maxBytes <= Self.fullFollowersBytes }
}

/// The partitions of a fetch, found.
struct FetchPlan {
    /// Parts by owning shard.
    var partsByShard: [(shard: Int, parts: [FetchPart])]
    /// One for each target; those of targets without a part stay as they are.
    var answers: [FetchAnswer]
    /// Whether more targets may join: those that rest in the session.
    let mayGrow: Bool
}

/// One partition of a fetch, resolved and on its way to the partition's loop.
struct FetchPart: Sendable {
    /// Position in the operation's list of targets.
    let index: Int
    let key: PartitionKey
    let target: FetchTarget
}

/// A fetch request under way: reads its partitions, which live on several loops, and waits for more until
/// there is enough or the time is over. Lives on the connection's loop.
///
/// A round reads every partition. If that is too little, each loop gets a watch that fires on the first
/// change past what the round saw, and the next round reads again. Rounds are numbered, so that a watch
/// of an earlier round is recognised when it fires late. Partitions that rest in the session are no part of
/// the rounds until they join.
final class FetchOperation: ParkedFetch {
    private enum Phase {
        case reading(missing: Int)
        case waiting
        case answered
    }

    private struct Steps {
        /// Finds the partitions, as soon as they are to be read.
        let plan: () -> FetchPlan
        let finish: ([FetchAnswer]) -> Void
    }

    private let home: Shard
    private let terms: FetchTerms
    /// Nil once it is answered: its connection keeps it a while longer, and must not keep the request with it.
    private var steps: Steps?
    private var plan: FetchPlan?
    private var phase = Phase.answered
    private var round = 0
    private var isOverdue = false
    private var timer: TimerID?
    private var watches: [LoopBound<FetchWatch>] = []
    /// Targets have joined since the plan was made.
    private var hasGrown = false
    /// The charge for the records that the fetch has copied and keeps while it waits for `minBytes`.
    private var copies: ResponseReservation?

    /// - Parameter finish: called once, with an answer for each target that was read.
    init(
        home: Shard, terms: FetchTerms, plan: @escaping () -> FetchPlan,
        finish: @escaping ([FetchAnswer]) -> Void
    ) {
        self.home = home
        self.terms = terms
        steps = Steps(plan: plan, finish: finish)
    }

    var isAnswered: Bool {
        if case .answered = phase, round > 0 { true } else { false }
    }

    func begin() {
        isOverdue = terms.deadline <= home.loop.now
        read()
    }

    /// There is one more target.
    func targetJoined() {
        guard !hasGrown else { return }
        hasGrown = true
        if case .waiting = phase { wakeSoon() }
    }

    /// Posted: what else joins in this turn is then read in one go.
    private func wakeSoon() {
        LoopBound(self, on: home.loop).postGathered { [round] in $0.woken(round: round) }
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
            guard shard != home.index else {
                gathered(home.read(parts, for: reader, limit: limit, isArrival: isArrival))
                continue
            }
            let me = LoopBound(self, on: home.loop)
            home.peers[shard].runGathered { shard in
                let results = shard.read(parts, for: reader, limit: limit, isArrival: isArrival)
                me.runGathered { $0.gathered(results) }
            }
        }
    }

    private func gathered(_ results: [(Int, FetchAnswer)]) {
        guard case .reading(let missing) = phase else {
            preconditionFailure("answers belong to a round of reading")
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
        guard let plan else { preconditionFailure("a fetch reads before it waits") }
        let parts = plan.partsByShard.flatMap(\.parts).filter {
            plan.answers[$0.index].lacksAcknowledged
        }
        let partsByShard = home.node.byShard(parts, \.key)
        phase = .reading(missing: partsByShard.count)
        let me = LoopBound(self, on: home.loop)
        for (shard, parts) in partsByShard {
            home.peers[shard].runGathered { shard in
                shard.afterAcknowledgedWrites(to: parts.map(\.key)) {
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

    /// Whether what was read is worth an answer.
    private var isEnough: Bool {
        guard let plan else { preconditionFailure("a fetch reads before it decides") }
        // Who asks for nothing has nothing to wait for.
        return plan.answers.isEmpty && !plan.mayGrow
            || plan.answers.contains { $0.isUrgent || $0.isFull }
            || plan.answers.reduce(0) { $0 + $1.recordBytes } >= terms.minBytes
    }

    private func wait() {
        phase = .waiting
        // Strong: with no partition to watch, nothing else keeps a parked fetch alive.
        timer = timer ?? home.loop.arm(at: terms.deadline) { self.deadlineReached() }
        watches = []
        let me = LoopBound(self, on: home.loop)
        let round = self.round
        let reader = terms.reader
        guard let plan else { preconditionFailure("a fetch reads before it waits") }
        let seen = plan.answers
        if terms.minBytes > 1 {
            let memory = seen.reduce(0) {
                $0 + ($1.records.isEmpty ? 0 : UnreadResponses.memory(of: $1.records))
            }
            copies = memory == 0 ? nil : home.node.responseBudget.charge(memory)
        }
        for (shard, parts) in plan.partsByShard {
            guard shard != home.index else {
                watches.append(home.watch(parts, past: seen, for: reader, me, round: round))
                continue
            }
            home.peers[shard].runGathered { shard in
                let watch = shard.watch(parts, past: seen, for: reader, me, round: round)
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

    /// Something changed in a watched partition.
    func woken(round: Int) {
        guard case .waiting = phase, round == self.round else { return }
        cancelWatches()
        read()
    }

    func interrupt() {
        isOverdue = true
        guard case .waiting = phase else { return }
        answer()
    }

    private func deadlineReached() {
        timer = nil
        isOverdue = true
        guard case .waiting = phase else { return }
        home.metrics.fetchExpired(isFollower: terms.reader.isFollower)
        answer()
    }

    func processEnded() {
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
        if let timer { home.loop.disarm(timer) }
        timer = nil
        limitTotal()
        let answers = plan?.answers ?? []
        plan = nil
        copies = nil
        steps.take()?.finish(answers)
    }

    /// Each loop read as if it had the whole limit. What was found first stays whole, one batch of any size
    /// if need be (KIP-74); the rest keeps to the limit.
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

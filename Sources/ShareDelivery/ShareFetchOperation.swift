package import Model
internal import Ports
internal import Replicas
internal import ServerCore
package import Shares

/// The request-level parameters of a share fetch.
package struct ShareTerms: Sendable {
    package let member: ShareMember
    package let wish: ShareWish
    package let minBytes: Int
    package let maxBytes: Int
    package let deadline: Instant

    package init(
        member: ShareMember, wish: ShareWish, minBytes: Int, maxBytes: Int, deadline: Instant
    ) {
        self.member = member
        self.wish = wish
        self.minBytes = minBytes
        self.maxBytes = maxBytes
        self.deadline = deadline
    }
}

/// A ShareFetch request in progress, like Kafka's `DelayedShareFetch`. It acquires records from the shards that own its
/// partitions, and waits if none are available. Confined to the connection's loop.
///
/// It queries the shards sequentially, so that their total stays within the member's limit. If `minBytes` exceeds 1, it
/// first measures the available bytes, because acquired records are locked and must not be held while it waits.
package final class ShareFetchOperation: ParkedFetch {
    private enum Phase {
        /// The request's acknowledgements are still being persisted.
        case new
        case asking
        case waiting
        case answered
    }

    private let home: ShardShares
    private let terms: ShareTerms
    private let parts: [(shard: Int, parts: [SharePart])]
    private var answers: [ShareAnswer]
    private let finish: ([ShareAnswer]) -> Void
    private var phase = Phase.new
    private var round = 0
    /// The index in `parts` of the next shard to query in this round.
    private var next = 0
    private var isWeighing = false
    private var isOverdue = false
    /// True if the fetch must complete without waiting for more records.
    private var isInterrupted = false
    private var timer: TimerID?
    private var watches: [LoopBound<ShareWatch>] = []
    /// This fetch's wake-up turn at a partition. It is released at the end of the round.
    private var turn: ShareTurn?

    /// - Parameter finish: Called once, with one result per partition.
    package init(
        home: ShardShares, terms: ShareTerms, _ keys: [PartitionKey],
        finish: @escaping ([ShareAnswer]) -> Void
    ) {
        self.home = home
        self.terms = terms
        self.finish = finish
        answers = Array(repeating: ShareAnswer(), count: keys.count)
        let all = keys.enumerated().map { SharePart(index: $0.offset, key: $0.element) }
        // Start with the shard that owns the first partition, to preserve the rotation of partitions.
        let byShard = home.context.node.byShard(all, \.key)
        let first = byShard.firstIndex { $0.parts.first?.index == 0 } ?? 0
        parts = Array(byShard[first...] + byShard[..<first])
    }

    package var isAnswered: Bool { phase == .answered }

    package func begin() {
        if terms.deadline <= home.context.loop.now { isOverdue = true }
        guard !parts.isEmpty, terms.wish.recordsMax > 0, terms.maxBytes > 0 else { return answer() }
        ask()
    }

    private func ask() {
        phase = .asking
        round += 1
        next = 0
        isWeighing = terms.minBytes > 1 && !isOverdue
        for index in answers.indices { answers[index] = ShareAnswer() }
        askNext()
    }

    private func askNext() {
        let count = answers.reduce(0) { $0 + $1.count }
        let bytes = answers.reduce(0) { $0 + $1.recordBytes }
        guard next < parts.count, !isInterrupted, count < terms.wish.recordsMax,
            bytes < terms.maxBytes
        else { return decide() }
        let (shard, parts) = parts[next]
        next += 1
        var wish = terms.wish
        wish.recordsMax -= count
        let ask = ShareAsk(
            member: terms.member, wish: wish, bytesMax: terms.maxBytes - bytes,
            takesOversized: count == 0, isWeighing: isWeighing)
        let me = LoopBound(self, on: home.context.loop)
        home.peers[shard].run { shares in
            let given = shares.give(parts, ask)
            me.run { $0.gathered(given) }
        }
    }

    private func gathered(_ given: [(Int, ShareAnswer)]) {
        for (index, answer) in given { answers[index] = answer }
        askNext()
    }

    private func decide() {
        defer { endTurn() }
        let hasNews = answers.contains {
            $0.count > 0 || $0.error != .none || $0.isPointless
        }
        if isWeighing {
            let weight = answers.reduce(0) { $0 + $1.weight }
            guard hasNews || weight >= terms.minBytes else { return wait() }
            isOverdue = true
            ask()
        } else if hasNews || isOverdue || isInterrupted {
            answer()
        } else if answers.contains(where: \.isUnfinished) {
            // Continue in a later loop iteration, because this one has already scanned many batches.
            let me = LoopBound(self, on: home.context.loop)
            home.context.loop.post { me.take().goOn() }
        } else {
            wait()
        }
    }

    private func goOn() {
        if isInterrupted { answer() } else { ask() }
    }

    private func wait() {
        guard !isInterrupted else { return answer() }
        phase = .waiting
        watches = []
        if timer == nil {
            // The capture is strong, because nothing else retains a parked fetch.
            timer = home.context.loop.arm(at: terms.deadline) { self.deadlineReached() }
        }
        let me = LoopBound(self, on: home.context.loop)
        let (round, group) = (round, terms.member.group)
        for (shard, parts) in parts {
            let seen = parts.map { (key: $0.key, seen: answers[$0.index].seen) }
            home.peers[shard].run { shares in
                let watch = ShareWatch(operation: me, round: round)
                shares.watch(seen, of: group, watch)
                let bound = LoopBound(watch, on: shares.context.loop)
                me.run { $0.watched(by: bound, round: round) }
            }
        }
    }

    private func watched(by watch: LoopBound<ShareWatch>, round: Int) {
        guard phase == .waiting, round == self.round else { return watch.run { $0.cancel() } }
        watches.append(watch)
    }

    /// Retries the fetch after a partition has reported new records or a state change.
    func woken(round: Int, _ turn: ShareTurn?) {
        guard phase == .waiting, round == self.round else {
            turn?.end()
            return
        }
        self.turn = turn
        cancelWatches()
        ask()
    }

    package func interrupt() {
        switch phase {
        // The fetch makes one attempt and does not wait.
        case .new: isOverdue = true
        case .asking: isInterrupted = true
        case .waiting: answer()
        case .answered: break
        }
    }

    private func deadlineReached() {
        timer = nil
        isOverdue = true
        guard phase == .waiting else { return }
        // At the deadline, return the available records even if they are fewer than `minBytes`.
        if terms.minBytes > 1 {
            cancelWatches()
            ask()
        } else {
            answer()
        }
    }

    package func processEnded() { watches = [] }

    private func endTurn() {
        turn?.end()
        turn = nil
    }

    private func cancelWatches() {
        for watch in watches { watch.run { $0.cancel() } }
        watches = []
    }

    private func answer() {
        phase = .answered
        cancelWatches()
        if let timer { home.context.loop.disarm(timer) }
        timer = nil
        finish(answers)
    }
}

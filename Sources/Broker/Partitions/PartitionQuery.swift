internal import Model
internal import Ports

/// A scatter-gather helper that runs one query per partition on that partition's event loop. The results are returned
/// in request order on the calling loop.
enum PartitionQuery<Question: Sendable, Answer: Sendable> {
    /// A query and its target partition. An item without a key gets its result from `unresolved` immediately.
    struct Item {
        let key: PartitionKey?
        let question: Question
    }

    /// Runs `ask` on each partition's loop, then calls `finish` with all results on the calling loop.
    ///
    /// - Parameter readsHighWatermark: True if `ask` must see previously acknowledged writes (`ReadBarrier`).
    static func run(
        on home: Shard, _ items: [Item], readsHighWatermark: Bool = false,
        unresolved: (Question) -> Answer,
        ask: @escaping @Sendable (Shard, PartitionKey, Question) -> Answer,
        finish: @escaping ([Answer]) -> Void
    ) {
        run(
            on: home, items, readsHighWatermark: readsHighWatermark, unresolved: unresolved,
            askAsync: { shard, key, question, reply in reply(ask(shard, key, question)) },
            finish: finish)
    }

    /// Like `run(on:_:unresolved:ask:finish:)`, but `askAsync` may reply later, on the same loop. Each loop handles
    /// its partitions one at a time and yields when its time slice is used up.
    static func run(
        on home: Shard, _ items: [Item], readsHighWatermark: Bool = false,
        unresolved: (Question) -> Answer,
        askAsync ask: @escaping Ask, finish: @escaping ([Answer]) -> Void
    ) {
        let gather = Gather(count: items.count, finish: finish)
        var asked: [(index: Int, key: PartitionKey, question: Question)] = []
        var early: [(Int, Answer)] = []
        for (index, item) in items.enumerated() {
            if let key = item.key {
                asked.append((index, key, item.question))
            } else {
                early.append((index, unresolved(item.question)))
            }
        }
        for (index, answer) in early { gather.take(index, answer) }
        let bound = LoopBound(gather, on: home.loop)
        for (shard, list) in home.node.byShard(asked, \.key) {
            home.peers[shard].run { shard in
                shard.afterAcknowledgedWrites(to: readsHighWatermark ? list.map(\.key) : []) {
                    Cursor(shard: shard, questions: list, ask: ask) { answers in
                        bound.run { gather in
                            for (asked, answer) in zip(list, answers) {
                                gather.take(asked.index, answer)
                            }
                        }
                    }.advance()
                }
            }
        }
    }

    typealias Ask = @Sendable (Shard, PartitionKey, Question, @escaping (Answer) -> Void) -> Void

    /// The progress of one loop through its partitions.
    private final class Cursor {
        private let shard: Shard
        private let questions: [(index: Int, key: PartitionKey, question: Question)]
        private let ask: Ask
        private let finish: ([Answer]) -> Void
        private var answers: [Answer] = []
        /// True while `ask` has returned without a reply.
        private var isSuspended = false

        init(
            shard: Shard, questions: [(index: Int, key: PartitionKey, question: Question)],
            ask: @escaping Ask, finish: @escaping ([Answer]) -> Void
        ) {
            self.shard = shard
            self.questions = questions
            self.ask = ask
            self.finish = finish
        }

        /// - Parameter isScheduled: True if the `TurnScheduler` has given the query its turn.
        func advance(isScheduled: Bool = false) {
            let first = answers.count
            while answers.count < questions.count {
                let position = answers.count
                guard isScheduled && position == first || !shard.turns.isSliceOver else {
                    shard.metrics.network.limitReached(.turnTime)
                    return shard.turns.enqueue(isExpensive: position > 0) {
                        self.advance(isScheduled: true)
                    }
                }
                ask(shard, questions[position].key, questions[position].question) { answer in
                    self.answers.append(answer)
                    guard self.isSuspended else { return }
                    self.isSuspended = false
                    self.advance()
                }
                isSuspended = answers.count == position
                if isSuspended { return }
            }
            finish(answers)
        }
    }
}

package import Model
internal import Ports
internal import ServerCore

/// A scatter-gather helper that runs one query per partition on that partition's event loop. The results are returned
/// in request order on the calling loop.
package enum PartitionQuery<Question: Sendable, Answer: Sendable> {
    /// A query and its target partition. An item without a key gets its result from `unresolved` immediately.
    package struct Item {
        package let key: PartitionKey?
        package let question: Question

        package init(key: PartitionKey?, question: Question) {
            self.key = key
            self.question = question
        }
    }

    /// Runs `ask` on each partition's loop, then calls `finish` with all results on the calling loop.
    ///
    /// - Parameter readsHighWatermark: True if `ask` must see previously acknowledged writes (`ReadBarrier`).
    package static func run(
        on home: ReplicaManager, _ items: [Item], readsHighWatermark: Bool = false,
        unresolved: (Question) -> Answer,
        ask: @escaping @Sendable (ReplicaManager, PartitionKey, Question) -> Answer,
        finish: @escaping ([Answer]) -> Void
    ) {
        run(
            on: home, items, readsHighWatermark: readsHighWatermark, unresolved: unresolved,
            askAsync: { owner, key, question, reply in reply(ask(owner, key, question)) },
            finish: finish)
    }

    /// Like `run(on:_:unresolved:ask:finish:)`, but `askAsync` may reply later, on the same loop. Each loop handles
    /// its partitions one at a time and yields when its time slice is used up.
    package static func run(
        on home: ReplicaManager, _ items: [Item], readsHighWatermark: Bool = false,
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
        let bound = LoopBound(gather, on: home.context.loop)
        for (shard, list) in home.context.node.byShard(asked, \.key) {
            home.peers[shard].run { replicaManager in
                replicaManager.afterAcknowledgedWrites(to: readsHighWatermark ? list.map(\.key) : []) {
                    Cursor(replicaManager: replicaManager, questions: list, ask: ask) { answers in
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

    package typealias Ask = @Sendable (ReplicaManager, PartitionKey, Question, @escaping (Answer) -> Void) -> Void

    /// The progress of one loop through its partitions.
    private final class Cursor {
        private let replicaManager: ReplicaManager
        private let questions: [(index: Int, key: PartitionKey, question: Question)]
        private let ask: Ask
        private let finish: ([Answer]) -> Void
        private var answers: [Answer] = []
        /// True while `ask` has returned without a reply.
        private var isSuspended = false

        init(
            replicaManager: ReplicaManager, questions: [(index: Int, key: PartitionKey, question: Question)],
            ask: @escaping Ask, finish: @escaping ([Answer]) -> Void
        ) {
            self.replicaManager = replicaManager
            self.questions = questions
            self.ask = ask
            self.finish = finish
        }

        /// - Parameter isScheduled: True if the `TurnScheduler` has given the query its turn.
        func advance(isScheduled: Bool = false) {
            let first = answers.count
            while answers.count < questions.count {
                let position = answers.count
                guard isScheduled && position == first || !replicaManager.context.turns.isSliceOver else {
                    replicaManager.context.metrics.network.limitReached(.turnTime)
                    return replicaManager.context.turns.enqueue(isExpensive: position > 0) {
                        self.advance(isScheduled: true)
                    }
                }
                ask(replicaManager, questions[position].key, questions[position].question) { answer in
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

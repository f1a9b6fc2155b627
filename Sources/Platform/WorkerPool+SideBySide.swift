extension WorkerPool {
    /// Runs `body` for each item, on the caller's thread and on those of the pool, as many at once as the pool has.
    /// Waits until all have ended, and answers with what came of each, in their order. The caller may be a thread of
    /// the pool.
    func map<Item: Sendable, Outcome: Sendable>(
        _ items: [Item], _ body: @escaping @Sendable (Item) -> Outcome
    ) -> [Outcome] {
        guard items.count > 1 else { return items.map(body) }
        let progress = WaitingQueue(Progress<Outcome>(count: items.count))
        // Whoever is free takes the next, so nothing waits for a thread that is busy or slow to wake.
        let work: @Sendable () -> Void = {
            while let index = progress.change({ $0.begin() }) {
                let outcome = body(items[index])
                progress.change { $0.end(index, outcome) }
            }
        }
        for _ in 1..<min(items.count, threadsMax) { run(work) }
        work()
        return progress.wait { $0.all }
    }
}

private struct Progress<Outcome> {
    private var outcomes: [Outcome?]
    private var begun = 0
    private var ended = 0

    init(count: Int) { outcomes = Array(repeating: .none, count: count) }

    /// Nil until all have ended.
    var all: [Outcome]? { ended == outcomes.count ? outcomes.compactMap { $0 } : nil }

    mutating func begin() -> Int? {
        guard begun < outcomes.count else { return nil }
        begun += 1
        return begun - 1
    }

    mutating func end(_ index: Int, _ outcome: Outcome) {
        outcomes[index] = .some(outcome)
        ended += 1
    }
}

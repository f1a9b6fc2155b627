extension WorkerPool {
    /// Runs `body` for each item concurrently, using the calling thread and the pool, with at most `threadsMax` at a
    /// time. Blocks until all calls finish and returns the results in input order. It is safe to call from a pool
    /// thread.
    func map<Item: Sendable, Outcome: Sendable>(
        _ items: [Item], _ body: @escaping @Sendable (Item) -> Outcome
    ) -> [Outcome] {
        guard items.count > 1 else { return items.map(body) }
        let progress = ConditionMonitor(ParallelMapProgress<Outcome>(count: items.count))
        // Any idle thread takes the next item, so no item waits for a thread that is busy or slow to wake.
        let work: @Sendable () -> Void = {
            while let index = progress.changeAndWakeOne({ $0.begin() }) {
                let outcome = body(items[index])
                progress.changeAndWakeOne { $0.end(index, outcome) }
            }
        }
        for _ in 1..<min(items.count, threadsMax) { run(work) }
        work()
        return progress.wait { $0.all }
    }
}

private struct ParallelMapProgress<Outcome> {
    private var outcomes: [Outcome?]
    private var begun = 0
    private var ended = 0

    init(count: Int) { outcomes = Array(repeating: .none, count: count) }

    /// The results of all items, or nil while any item is unfinished.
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

/// A collector for results that arrive in any order and are needed together in index order. Used on one event loop
/// only.
public final class ResultCollector<Value> {
    private var results: [Value?]
    private var pendingCount: Int
    private let finish: ([Value]) -> Void

    /// Calls `finish` when `count` results have arrived, or immediately if `count` is zero.
    public init(count: Int, finish: @escaping ([Value]) -> Void) {
        results = Array(repeating: nil, count: count)
        pendingCount = count
        self.finish = finish
        if count == 0 { finish([]) }
    }

    public func record(_ index: Int, _ result: Value) {
        precondition(results[index] == nil, "A result was recorded twice for the same index.")
        results[index] = result
        pendingCount -= 1
        if pendingCount == 0 { finish(results.compactMap { $0 }) }
    }
}

/// A collector for results that arrive in any order and are needed together in index order. Used on one event loop
/// only.
package final class Gather<Answer> {
    private var answers: [Answer?]
    private var missing: Int
    private let finish: ([Answer]) -> Void

    /// Calls `finish` when `count` results have arrived, or immediately if `count` is zero.
    package init(count: Int, finish: @escaping ([Answer]) -> Void) {
        answers = Array(repeating: nil, count: count)
        missing = count
        self.finish = finish
        if count == 0 { finish([]) }
    }

    package func take(_ index: Int, _ answer: Answer) {
        precondition(answers[index] == nil, "A result was recorded twice for the same index.")
        answers[index] = answer
        missing -= 1
        if missing == 0 { finish(answers.compactMap { $0 }) }
    }
}

/// A queue that limits the number of operations that run at the same time. Further operations wait in order. Each
/// partition has at most one operation in a queue. Confined to one event loop.
final class OperationQueue {
    /// An asynchronous operation. The operation must call `done` exactly once, when it has finished.
    typealias Operation = (_ done: @escaping () -> Void) -> Void

    var limit = 1
    private var runningCount = 0
    private var waiting: ArraySlice<Operation> = []
    private var isStarting = false

    func enqueue(_ operation: @escaping Operation) {
        waiting.append(operation)
        startOperations()
    }

    private func startOperations() {
        // An operation may finish synchronously. This guard prevents such an operation from starting the next operation
        // recursively.
        guard !isStarting else { return }
        isStarting = true
        defer { isStarting = false }
        while runningCount < limit, let operation = waiting.popFirst() {
            runningCount += 1
            operation { [self] in
                runningCount -= 1
                startOperations()
            }
        }
        if waiting.isEmpty { waiting = [] }
    }
}

internal import Model
internal import Ports

/// A collector for results that may never arrive, such as those of a blocked loop or a frozen broker. It completes
/// once, with all results or, after a timeout, with those that have arrived. Confined to one event loop.
final class PartialResults<Value> {
    private let loop: any EventLoop
    private var results: [Value] = []
    private var pendingCount = 0
    private var timer: TimerID?
    private var completion: (([Value]) -> Void)?

    init(on loop: any EventLoop) { self.loop = loop }

    /// Announces one more call of `add`.
    func expect() { pendingCount += 1 }

    func add(_ result: Value) {
        results.append(result)
        pendingCount -= 1
        if pendingCount == 0 { finish() }
    }

    /// Calls `completion` when the expected results have arrived or `timeout` has passed. Call it after all calls of
    /// `expect`.
    func whenComplete(timeout: Duration, _ completion: @escaping ([Value]) -> Void) {
        self.completion = completion
        guard pendingCount > 0 else { return finish() }
        timer = loop.scheduleTimer(at: loop.clock + timeout) { self.finish() }
    }

    private func finish() {
        if let timer = timer.take() { loop.cancelTimer(timer) }
        completion.take()?(results)
    }
}

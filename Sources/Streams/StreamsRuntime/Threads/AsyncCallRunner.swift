internal import Model
internal import Ports
internal import StreamsCore

/// The running calls of one task's asynchronous processors. This class starts the calls, enforces their timeouts and
/// returns their outcomes to the task's event loop.
final class AsyncCallRunner {
    private struct RunningCall {
        let call: AsyncCall
        let cancel: @Sendable () -> Void
        var timer: TimerID
    }

    /// The number of consecutive timers that measure a call's timeout. Each timer starts when the previous timer has
    /// fired, so a suspension of the process uses up at most one step, however long the suspension lasts.
    private static let timeoutSteps = 4

    private let loop: any EventLoop
    private let startOperation: InstanceEnvironment.OperationStarter
    private let wake: () -> Void
    private var running: [Int: RunningCall] = [:]
    private var callCount = 0

    /// Creates a runner that calls `wake` whenever a call has finished.
    init(
        loop: any EventLoop, startOperation: @escaping InstanceEnvironment.OperationStarter,
        wake: @escaping () -> Void
    ) {
        self.loop = loop
        self.startOperation = startOperation
        self.wake = wake
    }

    func start(_ call: AsyncCall) {
        callCount += 1
        let (number, runner) = (callCount, LoopBound(self, on: loop))
        let timer = scheduleTimeout(of: call, number: number, remainingSteps: Self.timeoutSteps)
        let cancel = startOperation(call.operation) { outcome in
            runner.post { $0.finish(number, with: outcome) }
        }
        running[number] = RunningCall(call: call, cancel: cancel, timer: timer)
    }

    private func scheduleTimeout(of call: AsyncCall, number: Int, remainingSteps: Int) -> TimerID {
        // The loop's cached time can be old, because processors have run since the loop read the clock.
        loop.scheduleTimer(at: loop.clock + call.timeout / Self.timeoutSteps) { [self] in
            guard remainingSteps > 1 else { return finish(number, with: call.timeoutOutcome) }
            let next = scheduleTimeout(of: call, number: number, remainingSteps: remainingSteps - 1)
            running[number]?.timer = next
        }
    }

    /// Cancels all running calls. Their outcomes are discarded.
    func cancelAll() {
        for number in running.keys.sorted() { _ = stop(number) }
    }

    private func finish(_ number: Int, with outcome: AsyncCall.Outcome) {
        guard let call = stop(number) else { return }
        call.finish(outcome)
        wake()
    }

    /// Cancels a call and its timer. Returns nil if the call is no longer running.
    private func stop(_ number: Int) -> AsyncCall? {
        guard let entry = running.removeValue(forKey: number) else { return nil }
        loop.cancelTimer(entry.timer)
        entry.cancel()
        return entry.call
    }
}

import Model
import Ports
import TestSupport

/// An event loop that the test advances manually. It runs posted work immediately and in order.
final class ManualLoop: EventLoop, @unchecked Sendable {
    // SAFETY: each test uses the loop from a single thread.
    private(set) var now = Instant.zero
    private var timers: [(id: TimerID, at: Instant, work: () -> Void)] = []
    private var nextTimer: UInt64 = 0
    /// The time that the current iteration has taken so far. `now` includes that time only after `advance`.
    var iterationTime = Duration.zero

    var clock: Instant { now + iterationTime }
    var wallTime: Timestamp { Timestamp(now.nanoseconds / 1_000_000) }
    var isCurrent: Bool { true }
    var armedCount: Int { timers.count }

    func post(_ work: @escaping @Sendable () -> Void) { work() }
    func atEndOfIteration(_ work: @escaping () -> Void) { work() }

    func scheduleTimer(at deadline: Instant, _ work: @escaping () -> Void) -> TimerID {
        nextTimer += 1
        let id = TimerID(rawValue: nextTimer)
        timers.append((id, deadline, work))
        return id
    }

    func cancelTimer(_ timer: TimerID) { timers.removeAll { $0.id == timer } }

    /// Advances the clock by `duration` without running timers, as in a paused process.
    func pause(for duration: Duration) { now = now + duration }

    /// Advances the clock by `duration` and runs the timers that become due.
    func advance(_ duration: Duration) {
        now = now + exchange(&iterationTime, with: .zero)
        let end = now + duration
        while let next = timers.filter({ $0.at <= end }).min(by: { $0.at < $1.at }) {
            timers.removeAll { $0.id == next.id }
            now = max(now, next.at)
            next.work()
        }
        now = end
    }
}

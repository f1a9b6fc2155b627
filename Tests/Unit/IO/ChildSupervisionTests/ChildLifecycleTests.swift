import Model
import Testing

@testable import ChildSupervision

@Suite("Lifecycle of the child process")
struct ChildLifecycleTests {
    private static let limit = 64 << 20

    private func running(at now: Instant = .zero) -> ChildLifecycle {
        var lifecycle = ChildLifecycle(memoryBytesMax: Self.limit)
        lifecycle.started(at: now)
        lifecycle.heartbeatReceived()
        return lifecycle
    }

    /// Checks a silent child process every 100 ms, and returns the time at which it must be killed.
    private func timeUntilKill(_ lifecycle: inout ChildLifecycle) -> Duration? {
        for step in 1...1_000 {
            let elapsed = Duration.milliseconds(100 * step)
            if lifecycle.check(memoryBytes: 0, at: Instant.zero + elapsed) != nil { return elapsed }
        }
        return nil
    }

    @Test func `a child process without heartbeats is killed after ten seconds`() {
        var lifecycle = running()
        #expect(timeUntilKill(&lifecycle) == .seconds(10))
        #expect(!lifecycle.isAvailable)
        lifecycle.heartbeatReceived()
        #expect(lifecycle.exited(at: Instant.zero + .seconds(10)).cause == .unresponsive)
    }

    @Test func `a child process has thirty seconds to send its first heartbeat`() {
        var lifecycle = ChildLifecycle(memoryBytesMax: Self.limit)
        lifecycle.started(at: .zero)
        #expect(timeUntilKill(&lifecycle) == .seconds(30))
    }

    @Test func `a pause of the whole container does not count as a frozen child process`() {
        var lifecycle = running()
        #expect(lifecycle.check(memoryBytes: 0, at: Instant.zero + .hours(1)) == nil)
        #expect(lifecycle.isAvailable)
    }

    @Test func `a child process above its memory limit is killed once`() {
        var lifecycle = running()
        #expect(lifecycle.check(memoryBytes: Self.limit, at: .zero) == nil)
        #expect(lifecycle.check(memoryBytes: Self.limit + 1, at: .zero) == .memory)
        #expect(lifecycle.check(memoryBytes: Self.limit + 1, at: .zero) == nil)
        #expect(lifecycle.exited(at: .zero).cause == .memory)
    }

    @Test func `memory is checked more often when the child process is close to its limit`() {
        let intervals = [0, 44 << 20, Self.limit].map { running().checkInterval(memoryBytes: $0) }
        #expect(intervals == [.milliseconds(64), .milliseconds(20), .milliseconds(10)])
    }

    @Test func `the backoff doubles in a crash loop and is reset by a stable child process`() {
        var lifecycle = running()
        var (delays, availability): ([Int64], [Bool]) = ([], [])
        for _ in 0..<8 {
            delays.append(lifecycle.exited(at: .zero).delay.inMilliseconds)
            availability.append(lifecycle.isAvailable)
            lifecycle.started(at: .zero)
        }
        #expect(delays == [100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000])
        #expect(availability == [true, true, true, true, false, false, false, false])
        #expect(lifecycle.exited(at: Instant.zero + .seconds(30)).delay == .milliseconds(100))
    }
}

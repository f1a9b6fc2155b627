public import Model
internal import Ports

/// The virtual clock and event scheduler of a simulation.
///
/// One thread runs the events sequentially, and the clock jumps from one event to the next. Events with the same time
/// run in scheduling order, so a seed always produces the same history. Blocking work, such as an inline fsync, cannot
/// advance the clock. It increases `lag` instead, which delays everything that the work causes afterwards.
public final class VirtualTime: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// The wall-clock time at instant zero, in milliseconds since the Unix epoch.
    static let wallClockStart: Int64 = 1_790_000_000_000

    public private(set) var now = Instant(nanoseconds: 3_600_000_000_000)
    public var trace = TraceHash()
    private var queue = EventQueue()
    private var processes: [SimulatedProcess] = []
    private var random: PRNG
    /// The loop or flusher that is currently running work.
    private(set) var current: AnyObject?
    /// The simulated time that the running event loop or flusher task has consumed so far.
    private(set) var lag = Duration.zero

    /// The limit on events per virtual second, ten times the rate of a busy second. Exceeding it indicates a busy loop
    /// and halts the simulation.
    public var eventsPerSecondMax = 200_000
    /// The limit on the total number of events. Exceeding it indicates a slow livelock and halts the simulation.
    public var eventsMax = Int.max
    /// True if no more events run, because an event limit was exceeded or `halt` was called.
    public private(set) var isHalted = false
    /// True if `eventsPerSecondMax` or `eventsMax` was exceeded.
    public private(set) var hasExceededEventLimit = false
    private var second = Instant.zero
    private var eventsOfSecond = 0
    /// The number of events run so far.
    public private(set) var eventCount = 0

    public init(seed: UInt64) { random = PRNG(seed: seed) }

    public var wallTime: Timestamp {
        Timestamp(Self.wallClockStart + now.nanoseconds / 1_000_000)
    }

    /// Returns a random number from the simulation's seeded generator.
    package func randomInt(_ range: ClosedRange<Int>) -> Int {
        Int.random(in: range, using: &random)
    }

    /// Returns a random duration within `range`, which is given in microseconds.
    package func microseconds(_ range: ClosedRange<Int>) -> Duration {
        .microseconds(randomInt(range))
    }

    @discardableResult
    func schedule(at instant: Instant, _ work: @escaping () -> Void) -> EventQueue.EventHandle {
        queue.add(at: max(instant, now), work)
    }

    /// Cancels a scheduled event unless it has already run.
    func cancel(_ handle: EventQueue.EventHandle) { queue.cancel(handle) }

    package func schedule(after delay: Duration, _ work: @escaping () -> Void) {
        schedule(at: now + delay, work)
    }

    /// Runs `work` on behalf of `owner` and returns the simulated time that it consumed.
    package func run(as owner: AnyObject, _ work: () -> Void) -> Duration {
        precondition(current == nil, "simulated work must not be nested")
        current = owner
        lag = .zero
        defer {
            current = nil
            lag = .zero
        }
        work()
        return lag
    }

    /// Simulates a blocking call that delays the running task by `length`.
    func spend(_ length: Duration) { if current != nil { lag += length } }

    // MARK: Advancing time

    /// Advances the clock by `length` and runs the events that become due.
    public func advance(_ length: Duration) {
        let end = now + length
        while !isHalted, let next = queue.first, next <= end { step() }
        if !isHalted { now = max(now, end) }
    }

    /// Runs events until `condition` holds or `limit` elapses. Returns whether the condition holds.
    public func advance(atMost limit: Duration, until condition: () -> Bool) -> Bool {
        let end = now + limit
        while !condition() {
            guard !isHalted else { return false }
            guard let next = queue.first, next <= end else {
                now = max(now, end)
                return condition()
            }
            step()
        }
        return true
    }

    func register(_ process: SimulatedProcess) { processes.append(process) }

    /// Ends all simulated processes and drops all scheduled events, to break reference cycles that would otherwise
    /// leak.
    package func end() {
        isHalted = true
        for process in processes { process.end() }
        processes = []
        queue = EventQueue()
    }

    /// Stops running events. Any wait for a condition that does not already hold returns false.
    public func halt() { isHalted = true }

    private func step() {
        let event = queue.removeFirst()
        now = max(now, event.at)
        guard now < second + .seconds(1) else { return begin(event.work) }
        eventsOfSecond += 1
        guard eventsOfSecond <= eventsPerSecondMax, eventCount < eventsMax else {
            hasExceededEventLimit = true
            return halt()
        }
        run(event.work)
    }

    private func begin(_ work: LoopTask) {
        second = now
        eventsOfSecond = 1
        run(work)
    }

    private func run(_ work: LoopTask) {
        eventCount += 1
        work()
    }
}

public import Model

/// The id of a scheduled timer. Only the loop that scheduled the timer can cancel it.
public struct TimerID: Hashable, Sendable {
    public let rawValue: UInt64
    public init(rawValue: UInt64) { self.rawValue = rawValue }
}

/// A wrapper for storing a closure in a collection. It avoids the thunk that Swift creates when a bare closure is
/// stored in a generic type, which costs an allocation and an extra call.
public struct LoopTask {
    private let run: () -> Void

    public init(_ run: @escaping () -> Void) { self.run = run }

    public func callAsFunction() { run() }
}

/// An event loop. It runs posted work serially and in order, so the state that it owns needs no locks.
///
/// On Linux a loop is a thread that waits on epoll. In the simulator all loops share one thread and virtual time. Each
/// iteration ("turn") reads events, runs posted work and due timers, runs the end-of-turn work, and then sleeps.
public protocol EventLoop: AnyObject, Sendable {
    /// The monotonic time, cached once per turn. Use it only on this loop.
    var now: Instant { get }

    /// The current, uncached monotonic time, for measuring durations within a turn.
    var clock: Instant { get }

    /// The wall-clock time, cached once per turn. Use it only on this loop.
    var wallTime: Timestamp { get }

    /// Whether the caller runs on this loop.
    var isCurrent: Bool { get }

    /// Runs `work` on this loop, later. From any thread; never blocks. Work posted by one caller runs in
    /// the order of posting.
    func post(_ work: @escaping @Sendable () -> Void)

    /// Like `post`, for short tasks. Tasks that one loop posts in quick succession share a wake-up, or need none.
    func postCoalesced(_ work: @escaping @Sendable () -> Void)

    /// Runs `work` on this loop at the first turn at or after `deadline`. Only on this loop.
    @discardableResult
    func scheduleTimer(at deadline: Instant, _ work: @escaping () -> Void) -> TimerID

    /// Cancels a timer. A timer that has already fired or is unknown is ignored. Call it only on this loop.
    func cancelTimer(_ timer: TimerID)

    /// Runs `work` once at the end of this turn, before the loop sleeps. Use it to flush writes that were batched
    /// during the turn. Call it only on this loop.
    func atEndOfTurn(_ work: @escaping () -> Void)
}

extension EventLoop {
    /// The default for loops with virtual time, which does not advance during a turn.
    public var clock: Instant { now }

    public func postCoalesced(_ work: @escaping @Sendable () -> Void) { post(work) }
}

/// A source of randomness: the kernel's on Linux, and a seeded generator in the simulator.
public protocol RandomSource: AnyObject, Sendable {
    /// Sixty-four random bits. From any thread.
    func next() -> UInt64
}

public import Model
public import Ports

/// Shares the time of one event loop among requests. Used only on that loop.
///
/// Work that finds the current time slice used up waits here. The scheduler runs one slice of waiting work in each
/// turn, so the loop polls its sockets and fires its timers between slices (decision 0075). The queues hold at most
/// one job for each connection and for each request in flight.
public final class TimeSliceScheduler {
    /// The length of a time slice. A job that has started runs to its end.
    static let sliceMax = Duration.milliseconds(20)
    private static let sliceNanoseconds = sliceMax.inMilliseconds * 1_000_000

    private let loop: any EventLoop
    /// Jobs that are not known to be expensive. They run first.
    private var cheap: ArraySlice<LoopTask> = []
    /// Jobs that have already used much time. At least one runs in each slice.
    private var expensive: ArraySlice<LoopTask> = []
    private var isPosted = false
    /// When the scheduler last started a slice, in nanoseconds. Each turn of the loop also starts one.
    private var sliceStart: Int64 = 0

    public init(on loop: any EventLoop) { self.loop = loop }

    /// Whether the current slice is used up.
    public var isSliceOver: Bool { isSliceOver(at: loop.clock) }

    /// Whether the current slice is used up at `clock`, which the caller has just read.
    public func isSliceOver(at clock: Instant) -> Bool {
        clock.nanoseconds - loop.now.nanoseconds >= Self.sliceNanoseconds
            && clock.nanoseconds - sliceStart >= Self.sliceNanoseconds
    }

    /// Runs `job` now if the slice has time left and nothing waits. Jobs that are submitted this way keep their order.
    public func runInOrder(_ job: @escaping () -> Void) {
        if !isPosted, !isSliceOver { job() } else { enqueue(isExpensive: false, job) }
    }

    /// Runs `job` in a later turn.
    public func enqueue(isExpensive: Bool, _ job: @escaping () -> Void) {
        if isExpensive { expensive.append(LoopTask(job)) } else { cheap.append(LoopTask(job)) }
        post()
    }

    private func post() {
        guard !isPosted else { return }
        isPosted = true
        LoopBound(self, on: loop).post { $0.runSlice() }
    }

    private func runSlice() {
        sliceStart = loop.clock.nanoseconds
        // Jobs that this slice enqueues wait for the next turn.
        let (cheapCount, expensiveCount) = (cheap.count, expensive.count)
        for index in 0..<cheapCount {
            guard index == 0 || !isSliceOver else { break }
            cheap.removeFirst()()
        }
        for index in 0..<expensiveCount {
            guard index == 0 || !isSliceOver else { break }
            expensive.removeFirst()()
        }
        // A slice keeps the elements that were removed from it alive.
        cheap = ArraySlice(Array(cheap))
        expensive = ArraySlice(Array(expensive))
        // The work that follows in this turn gets a slice of its own.
        sliceStart = loop.clock.nanoseconds
        isPosted = false
        if !cheap.isEmpty || !expensive.isEmpty { post() }
    }
}

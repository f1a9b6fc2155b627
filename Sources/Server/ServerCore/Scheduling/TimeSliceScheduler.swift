public import Model
public import Ports

/// A scheduler that keeps request handling from blocking an event loop for too long (docs/design/requests.md). Use the
/// scheduler only on that loop.
///
/// Requests run in time slices. Once the current slice is used up, the remaining work is queued as jobs, so that the
/// loop can poll its sockets and fire its timers. Each later loop iteration runs queued jobs for one slice.
///
/// At most one job is queued for each connection and for each request in flight.
public final class TimeSliceScheduler {
    /// The length of a time slice. A job that has started runs to its end.
    static let sliceMax = Duration.milliseconds(20)
    private static let sliceNanoseconds = sliceMax.inMilliseconds * 1_000_000

    private let loop: any EventLoop
    /// The queued jobs that are not known to be expensive. They run before the expensive ones.
    private var cheap: ArraySlice<LoopTask> = []
    /// The queued jobs that have already used a lot of loop time. At least one of them runs in each time slice.
    private var expensive: ArraySlice<LoopTask> = []
    private var isPosted = false
    /// When the scheduler last started a slice, in nanoseconds. Each event loop iteration also starts a slice.
    private var sliceStart: Int64 = 0

    public init(on loop: any EventLoop) { self.loop = loop }

    /// Whether the event loop's current time slice is used up.
    public var isSliceOver: Bool { isSliceOver(at: loop.clock) }

    /// Returns true if the current time slice is used up at the time `clock`.
    public func isSliceOver(at clock: Instant) -> Bool {
        clock.nanoseconds - loop.now.nanoseconds >= Self.sliceNanoseconds
            && clock.nanoseconds - sliceStart >= Self.sliceNanoseconds
    }

    /// Runs `job` now if the time slice has time left and no jobs are queued, and queues it otherwise. Jobs that are
    /// submitted this way run in order.
    public func runInOrder(_ job: @escaping () -> Void) {
        if !isPosted, !isSliceOver { job() } else { enqueue(isExpensive: false, job) }
    }

    /// Queues `job` to run in a later event loop iteration.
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
        // Jobs that this slice enqueues wait for the next event loop iteration.
        let (cheapCount, expensiveCount) = (cheap.count, expensive.count)
        for index in 0..<cheapCount {
            guard index == 0 || !isSliceOver else { break }
            cheap.removeFirst()()
        }
        for index in 0..<expensiveCount {
            guard index == 0 || !isSliceOver else { break }
            expensive.removeFirst()()
        }
        // An `ArraySlice` keeps the elements that were removed from it alive.
        cheap = ArraySlice(Array(cheap))
        expensive = ArraySlice(Array(expensive))
        // The work that follows in this loop iteration gets its own time slice.
        sliceStart = loop.clock.nanoseconds
        isPosted = false
        if !cheap.isEmpty || !expensive.isEmpty { post() }
    }
}

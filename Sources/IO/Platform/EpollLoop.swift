internal import CPlatform
public import Model
public import Ports
internal import Synchronization

/// An event loop for Linux: a thread that blocks in epoll and runs all other work without blocking.
///
/// Each iteration handles descriptor events, then the tasks posted so far, then expired timers in deadline
/// order, then the end-of-iteration tasks. The loop then sleeps until the next deadline or event. It reads the clocks
/// once, after waking. Tasks and timers scheduled for "now" during an iteration run in the next one, so every iteration
/// terminates. A trap in a task terminates the process, because a loop with corrupt state must not serve requests.
///
/// **Loops can share threads (`sharesThreads`).** If a loop posts a task to a sleeping loop and is otherwise idle, it
/// runs that task on its own thread while acting as the target loop. This is cheaper than switching between two
/// threads. If the sender has more work, it wakes the target and both loops run in parallel.
public final class EpollLoop: EventLoop, @unchecked Sendable {
    // SAFETY: only the thread that holds the `iterationLock` lock accesses the mutable state below (asserted by
    // `preconditionOnLoop`). The exceptions are `taskQueue`, `owner`, `thread` and `busyNanoseconds`, which have
    // their own synchronization.

    /// The maximum number of rounds of end-of-iteration tasks before the loop polls for events again. These tasks can
    /// schedule further end-of-iteration tasks.
    static let endOfIterationRoundsMax = 16

    public let name: String
    /// Whether this event loop and the other loops that have this flag may run each other's tasks on their own threads.
    private let sharesThreads: Bool
    /// The lock that a thread holds while it runs an event loop iteration. It is released while the loop sleeps.
    private let iterationLock = Mutex<Void>(())
    private let taskQueue = EventLoopTaskQueue()
    private let wakeupDescriptor: Int32
    private let epoll: Int32
    /// The ID of the thread that runs the current iteration, or 0 between iterations.
    private let owner = Atomic<UInt>(0)
    private let thread = Mutex<SystemThread?>(nil)
    /// The total duration of all completed iterations. During an iteration, the monotonic time of its start is
    /// subtracted, which makes the value negative. One atomic read therefore also covers an iteration that is blocked.
    private let busyNanoseconds = Atomic<Int64>(0)

    private var poller: Poller
    private var timers = TimerHeap()
    private var tasks: [EventLoopTaskQueue.PostedTask] = []
    private var endOfIterationTasks: [LoopTask] = []
    private var endOfIterationRound: [LoopTask] = []
    private var isStopping = false
    /// Sleeping loops that this loop has posted tasks to but has not woken yet.
    private var pendingWakeups: [EpollLoop] = []
    private var pendingWakeupsSince = Instant.zero
    /// The maximum time by which this loop delays waking other loops while it posts more tasks.
    private static let wakeupDelayMax = Duration.microseconds(100)
    /// The maximum number of rounds per iteration in which this event loop runs tasks on behalf of sleeping loops and
    /// handles their replies. It then polls for events again.
    private static let helpRoundsMax = 8
    /// The sleeping loops that this loop is currently waking or running tasks for.
    private var wakeupsInProgress: [EpollLoop] = []
    /// The time at which the event loop's sleeping thread wakes up if no event arrives.
    private var sleepsUntil = Instant.zero

    public private(set) var now: Instant
    public private(set) var wallTime: Timestamp
    public var clock: Instant { SystemClock.monotonic() }

    public var busyTime: Duration {
        let total = busyNanoseconds.load(ordering: .relaxed)
        return .nanoseconds(total < 0 ? total + clock.nanoseconds : total)
    }

    /// Creates a loop without starting it. Tasks can be posted before it starts.
    ///
    /// - Parameter sharesThreads: Whether this loop and other loops created with this flag may run each other's tasks.
    ///   A slow task on one of them can then delay the others.
    public init(name: String, sharesThreads: Bool = false) throws(Errno) {
        self.name = name
        self.sharesThreads = sharesThreads
        let poller = try Poller()
        wakeupDescriptor = poller.wakeupDescriptor
        epoll = poller.descriptor
        self.poller = poller
        now = SystemClock.monotonic()
        wallTime = SystemClock.wall()
    }

    // MARK: Lifecycle

    /// Starts the event loop's thread. Call this method only once.
    public func start() throws(Errno) {
        let started = try SystemThread(name: name) { self.run() }
        thread.withLock { thread in
            precondition(thread == nil, "the event loop was already started")
            thread = started
        }
    }

    /// Stops the loop after the iteration that receives this request. This method is thread-safe and idempotent.
    public func stop() { post { self.isStopping = true } }

    /// Blocks until the loop's thread exits. Call this method from another thread, after `stop`.
    public func join() {
        let started = thread.withLock { thread in
            defer { thread = nil }
            return thread
        }
        started?.join()
    }

    /// Lets the loop's thread release its resources when it exits, instead of a `join`. Any thread may call this
    /// method.
    public func detach() { thread.withLock { $0.take() }?.detach() }

    private func run() {
        var arrived = EpollEventBuffer()
        var length: Int64? = 0
        while let nanoseconds = length {
            arrived.wait(on: epoll, nanoseconds: nanoseconds)
            length = iterationLock.withLock { _ in
                enter()
                defer { leave() }
                readClocks()
                let pending = busyNanoseconds.load(ordering: .relaxed) - now.nanoseconds
                busyNanoseconds.store(pending, ordering: .relaxed)
                runIteration(arrived)
                let end = SystemClock.monotonic()
                busyNanoseconds.store(pending + end.nanoseconds, ordering: .relaxed)
                return isStopping ? nil : pollTimeout(at: end)
            }
        }
        iterationLock.withLock { _ in
            enter()
            defer { leave() }
            for source in poller.takeSources() { source.loopStopped() }
            flushWakeups()
            timers.removeAll()
            endOfIterationTasks = []
            taskQueue.take(into: &tasks)
            tasks = []
        }
    }

    /// Marks the calling thread as the one that runs this event loop, until `leave` is called.
    private func enter() {
        owner.store(SystemThread.currentID, ordering: .relaxed)
        // SAFETY: the thread that runs an iteration holds a strong reference to the loop throughout.
        unsafe martlet_set_thread_context(Unmanaged.passUnretained(self).toOpaque())
    }

    private func leave() {
        owner.store(0, ordering: .relaxed)
        martlet_set_thread_context(nil)
    }

    // MARK: Loop iteration

    private func runIteration(_ arrived: borrowing EpollEventBuffer) {
        for index in 0..<arrived.count {
            guard let (source, readiness) = poller.watcher(of: arrived[index]) else { continue }
            source.ready(readiness)
            if !sharesThreads || index + 1 < arrived.count { flushWakeups() }
        }
        runWork()
        processPendingWakeups()
    }

    /// Runs one iteration of the calling thread's event loop from within a timer callback of that loop. The iteration
    /// first waits at most `limit` for an event, a posted task or a timer.
    ///
    /// This method lets synchronous code wait for I/O that its own loop performs. Any callback of the loop can run
    /// during the call, so only the sole user of a loop may call this method (decision 0237).
    public static func runNestedIteration(waitingAtMost limit: Duration) {
        guard let loop = current, loop.tasks.isEmpty, loop.endOfIterationRound.isEmpty else {
            preconditionFailure("only a timer callback may run a nested event loop iteration")
        }
        // The caller may be waiting for the response to a request that the pending tasks send, so they run before the
        // wait. After a long callback, they would compute deadlines from an outdated time. They then stay pending,
        // which prevents the wait, and run after the loop has read the clocks and the sockets.
        let timeLagMax = Duration.milliseconds(10)
        if loop.clock - loop.now < timeLagMax { loop.runEndOfIterationTasks() }
        let timeout = loop.pollTimeout(at: loop.clock)
        let longest = max(limit.inNanoseconds, 0)
        var arrived = EpollEventBuffer()
        arrived.wait(on: loop.epoll, nanoseconds: timeout < 0 ? longest : min(timeout, longest))
        loop.readClocks()
        loop.runIteration(arrived)
    }

    private func readClocks() {
        now = SystemClock.monotonic()
        wallTime = SystemClock.wall()
    }

    /// Runs the tasks posted so far, then the expired timers, then the end-of-iteration tasks.
    private func runWork() {
        taskQueue.take(into: &tasks)
        for task in tasks {
            task()
            flushOverdueWakeups()
        }
        tasks.removeAll(keepingCapacity: true)
        let mark = timers.nextSequenceNumber
        while let work = timers.popDue(at: now, before: mark) {
            work()
            flushOverdueWakeups()
        }
        runEndOfIterationTasks()
    }

    // MARK: Other loops

    /// Runs the tasks that this loop posted to sleeping loops and handles their replies. If this loop has other work,
    /// it wakes those loops instead.
    private func processPendingWakeups() {
        guard !pendingWakeups.isEmpty else { return }
        var rounds = sharesThreads && !poller.hasEvents ? Self.helpRoundsMax : 0
        while rounds > 0, !pendingWakeups.isEmpty, endOfIterationTasks.isEmpty, taskQueue.isEmpty {
            rounds -= 1
            swap(&pendingWakeups, &wakeupsInProgress)
            for loop in wakeupsInProgress {
                if !loop.runTasks(onThreadOf: self), loop.taskQueue.claimWakeup() { loop.wake() }
            }
            wakeupsInProgress.removeAll(keepingCapacity: true)
            if !taskQueue.isEmpty { runWork() }
        }
        flushWakeups()
    }

    /// Runs this loop's pending tasks on the thread of `helper` while this loop's own thread stays asleep. Returns
    /// false if this loop is already running, is stopping or does not share threads.
    private func runTasks(onThreadOf helper: EpollLoop) -> Bool {
        guard sharesThreads else { return false }
        return iterationLock.withLockIfAvailable { _ in
            guard !isStopping else { return false }
            helper.leave()
            enter()
            readClocks()
            runWork()
            flushWakeups()
            // Wake the loop's own thread if there is work or a deadline that it would otherwise sleep through.
            if isStopping || !endOfIterationTasks.isEmpty || nextDeadline < sleepsUntil
                || !taskQueue.prepareToSleep()
            {
                wake()
            }
            leave()
            helper.enter()
            return true
        } ?? false
    }

    /// Wakes the sleeping loops that this loop has posted tasks to.
    private func flushWakeups() {
        guard !pendingWakeups.isEmpty else { return }
        for loop in pendingWakeups where loop.taskQueue.claimWakeup() { loop.wake() }
        pendingWakeups.removeAll(keepingCapacity: true)
    }

    /// Calls `flushWakeups` if the wakeups have been delayed for longer than `wakeupDelayMax`.
    private func flushOverdueWakeups() {
        if !pendingWakeups.isEmpty,
            SystemClock.monotonic() - pendingWakeupsSince > Self.wakeupDelayMax
        {
            flushWakeups()
        }
    }

    // The eventfd counter has 64 bits, so signaling it cannot fail while the loop exists.
    private func wake() { _ = martlet_eventfd_signal(wakeupDescriptor) }

    private var nextDeadline: Instant { timers.earliest ?? .distantFuture }

    /// Returns the epoll timeout in nanoseconds: 0 if work is pending, and negative if no timer is scheduled.
    private func pollTimeout(at time: Instant) -> Int64 {
        guard endOfIterationTasks.isEmpty else { return 0 }
        var length: Int64 = -1
        sleepsUntil = nextDeadline
        if sleepsUntil != .distantFuture {
            length = max(0, (sleepsUntil - time).inNanoseconds)
            if length == 0 { return 0 }
        }
        return taskQueue.prepareToSleep() ? length : 0
    }

    private func runEndOfIterationTasks() {
        var rounds = 0
        while !endOfIterationTasks.isEmpty, rounds < Self.endOfIterationRoundsMax {
            swap(&endOfIterationTasks, &endOfIterationRound)
            for work in endOfIterationRound {
                work()
                flushOverdueWakeups()
            }
            endOfIterationRound.removeAll(keepingCapacity: true)
            rounds += 1
        }
    }

    // MARK: Loop

    public var isCurrent: Bool { owner.load(ordering: .relaxed) == SystemThread.currentID }

    public func post(_ work: @escaping @Sendable () -> Void) {
        let task = EventLoopTaskQueue.PostedTask(work)
        if Self.current === self {
            // No wakeup is needed, because the loop checks its task queue before it sleeps.
            _ = taskQueue.enqueueWithoutWakeup(task)
        } else if taskQueue.enqueue(task) {
            wake()
        }
    }

    public func postCoalesced(_ work: @escaping @Sendable () -> Void) {
        guard let sender = Self.current, sender !== self else { return post(work) }
        guard taskQueue.enqueueWithoutWakeup(EventLoopTaskQueue.PostedTask(work)),
            sender.pendingWakeups.last !== self
        else { return }
        if sender.pendingWakeups.isEmpty { sender.pendingWakeupsSince = SystemClock.monotonic() }
        sender.pendingWakeups.append(self)
    }

    /// The loop that the calling thread is currently running, if any.
    private static var current: EpollLoop? {
        // SAFETY: the thread context is set only during a loop iteration, and it points to that loop.
        guard let context = unsafe martlet_thread_context() else { return nil }
        return unsafe Unmanaged<EpollLoop>.fromOpaque(context).takeUnretainedValue()
    }

    @discardableResult
    public func scheduleTimer(at deadline: Instant, _ work: @escaping () -> Void) -> TimerID {
        preconditionOnLoop()
        return timers.arm(at: deadline, work)
    }

    public func cancelTimer(_ timer: TimerID) {
        preconditionOnLoop()
        timers.disarm(timer)
    }

    public func atEndOfIteration(_ work: @escaping () -> Void) {
        preconditionOnLoop()
        endOfIterationTasks.append(LoopTask(work))
    }

    // MARK: Descriptors

    /// Registers a descriptor for edge-triggered read, write and hangup events. The source must read or write until the
    /// call would block. Must be called on the loop.
    public func watch(
        _ descriptor: Int32, _ source: any EventSource
    ) throws(Errno) -> EventRegistration {
        preconditionOnLoop()
        let events =
            UInt32(MARTLET_READABLE | MARTLET_WRITABLE | MARTLET_PEER_CLOSED)
            | MARTLET_EDGE_TRIGGERED
        return try poller.watch(descriptor, events, source)
    }

    /// Registers a descriptor for level-triggered read events. Must be called on the loop.
    public func watchReading(
        _ descriptor: Int32, _ source: any EventSource
    ) throws(Errno) -> EventRegistration {
        preconditionOnLoop()
        return try poller.watch(descriptor, UInt32(MARTLET_READABLE), source)
    }

    /// Pauses or resumes a registration created by `watchReading`. Must be called on the loop.
    public func setReading(
        _ isReading: Bool, _ watch: EventRegistration, of descriptor: Int32
    ) throws(Errno) {
        preconditionOnLoop()
        try poller.change(
            watch, of: descriptor, to: isReading ? UInt32(MARTLET_READABLE) : 0)
    }

    /// Cancels the registration of a descriptor that is about to be closed. Closing it removes it from epoll. Must be
    /// called on the loop.
    public func unwatch(_ watch: EventRegistration) {
        preconditionOnLoop()
        poller.unwatch(watch)
    }

    /// Cancels the registration of a descriptor that stays open. Must be called on the loop.
    public func unwatch(_ watch: EventRegistration, of descriptor: Int32) {
        preconditionOnLoop()
        poller.unwatch(watch, of: descriptor)
    }

    private func preconditionOnLoop() {
        precondition(isCurrent, "this method must be called on the event loop")
    }
}

public import Model
public import Ports

/// An event loop without a thread. Each iteration is an event in virtual time.
///
/// An iteration follows the order that `EventLoop` specifies: I/O events and posted work, then expired timers, then
/// end-of-iteration work. An iteration starts a random delay after the loop is woken and keeps the loop busy for a
/// random duration, so the seed determines how loops interleave. Events reference the loop strongly, because a weak
/// reference to an object makes every retain and release of that object more expensive.
public final class SimulatedLoop: EventLoop, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// The maximum number of rounds of end-of-iteration work before the loop handles other events again.
    static let endOfTurnRoundsMax = 16

    package let process: SimulatedProcess
    /// The number that identifies this event loop in the trace hash.
    let number: UInt64
    private let time: VirtualTime
    private var postedWork: [LoopTask] = []
    private var due: [TimerID] = []
    // The work of the current iteration, separate from work that arrives during it. Stored to reuse the arrays'
    // capacity.
    private var currentWork: [LoopTask] = []
    private var currentDueTimers: [TimerID] = []
    private var currentRound: [LoopTask] = []
    private var timers = TimerTable()
    private var endOfTurn: [LoopTask] = []
    private var isWoken = false
    private var busyUntil = Instant.zero
    private var stalledUntil = Instant.zero
    /// A callback that runs after each event loop iteration to inspect the node. It also runs after the iteration in
    /// which the process ended, because other nodes may have observed what the process did earlier in that iteration.
    package var afterTurn: (() -> Void)?

    public init(_ process: SimulatedProcess, number: UInt64) {
        self.process = process
        self.number = number
        time = process.time
        process.atEnd { self.end() }
    }

    public var now: Instant { time.now }
    public var wallTime: Timestamp { process.wallTime }
    public var isCurrent: Bool { time.current === self }

    private func end() {
        postedWork = []
        due = []
        let timers = timers
        self.timers = TimerTable()
        for event in timers.events { time.cancel(event) }
        endOfTurn = []
        afterTurn = nil
    }

    // MARK: Loop

    public func post(_ work: @escaping @Sendable () -> Void) { deliver(work) }

    /// Queues an event on this loop, delayed by the time that the calling work has spent blocked (`VirtualTime.lag`).
    func deliver(_ work: @escaping () -> Void) {
        guard process.isAlive else { return }
        guard time.lag > .zero else { return enqueue(work) }
        time.schedule(after: time.lag) { self.enqueue(work) }
    }

    private func enqueue(_ work: @escaping () -> Void) {
        guard process.isAlive else { return }
        postedWork.append(LoopTask(work))
        wake()
    }

    @discardableResult
    public func scheduleTimer(at deadline: Instant, _ work: @escaping () -> Void) -> TimerID {
        precondition(isCurrent, "this method must be called on the event loop")
        let id = timers.add(LoopTask(work))
        if deadline != .distantFuture {
            timers.set(id, event: time.schedule(at: deadline) { self.timerDue(id) })
        }
        return id
    }

    public func cancelTimer(_ timer: TimerID) {
        precondition(isCurrent, "this method must be called on the event loop")
        if let event = timers.remove(timer)?.event { time.cancel(event) }
    }

    public func atEndOfIteration(_ work: @escaping () -> Void) {
        precondition(isCurrent, "this method must be called on the event loop")
        endOfTurn.append(LoopTask(work))
    }

    // MARK: Iterations

    /// Delays the next iteration by `duration`, as if the previous iteration took that long.
    package func stall(for duration: Duration) {
        stalledUntil = max(stalledUntil, time.now + duration)
    }

    private func timerDue(_ id: TimerID) {
        guard timers.contains(id) else { return }
        due.append(id)
        wake()
    }

    private func wake() {
        guard !isWoken else { return }
        isWoken = true
        let start = max(time.now + time.microseconds(1...30), busyUntil)
        time.schedule(at: start) { self.turn() }
    }

    private func turn() {
        guard process.mayRun(orLater: { self.turn() }) else { return }
        guard time.now >= stalledUntil else {
            time.schedule(at: stalledUntil) { self.turn() }
            return
        }
        isWoken = false
        time.trace.record(
            .turn, number, UInt64(postedWork.count), UInt64(due.count), at: time.now)
        let spent = time.run(as: self) { runTurn() }
        busyUntil = time.now + spent + time.microseconds(1...20)
        if !postedWork.isEmpty || !due.isEmpty || !endOfTurn.isEmpty { wake() }
    }

    private func runTurn() {
        swap(&postedWork, &currentWork)
        swap(&due, &currentDueTimers)
        let afterTurn = afterTurn
        for work in currentWork where process.isAlive { work() }
        if !currentWork.isEmpty { currentWork.removeAll(keepingCapacity: true) }
        for id in currentDueTimers where process.isAlive { timers.remove(id)?.work() }
        if !currentDueTimers.isEmpty { currentDueTimers.removeAll(keepingCapacity: true) }
        var rounds = 0
        while !endOfTurn.isEmpty, rounds < Self.endOfTurnRoundsMax, process.isAlive {
            swap(&endOfTurn, &currentRound)
            for work in currentRound where process.isAlive { work() }
            currentRound.removeAll(keepingCapacity: true)
            rounds += 1
        }
        afterTurn?()
    }
}

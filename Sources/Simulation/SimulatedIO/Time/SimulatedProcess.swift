internal import Model

/// A connection endpoint that a process owns. It is closed when the process ends.
protocol ProcessSocket: AnyObject {
    /// The connection number, which determines the order in which a process's endpoints are closed.
    var number: UInt64 { get }
    func processEnded()
}

/// One incarnation of a process on a host. Its loops, connections and other resources end with it.
public final class SimulatedProcess: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    public let host: String
    let time: VirtualTime
    private let clock: WallClock
    public private(set) var isAlive = true
    /// True while the process is stopped, as by SIGSTOP. None of its code runs, but the kernel still serves its
    /// sockets.
    public private(set) var isPaused = false
    private var deferred: [() -> Void] = []
    private var exitHandlers: [() -> Void] = []
    /// The process's connection endpoints, by connection number.
    private var connections: [UInt64: any ProcessSocket] = [:]

    public init(host: String, time: VirtualTime, clock: WallClock = WallClock()) {
        self.clock = clock
        self.host = host
        self.time = time
        time.register(self)
    }

    var wallTime: Timestamp { clock.time(at: time) }

    /// Returns whether the process may run work now. If the process is paused, `later` is called when it resumes.
    func mayRun(orLater later: @escaping () -> Void) -> Bool {
        guard isAlive else { return false }
        guard !isPaused else {
            deferred.append(later)
            return false
        }
        return true
    }

    /// Registers `work` to run when the process ends for any reason.
    func atEnd(_ work: @escaping () -> Void) { exitHandlers.append(work) }

    func opened(_ connection: any ProcessSocket) { connections[connection.number] = connection }
    func closed(_ connection: any ProcessSocket) { connections[connection.number] = nil }

    public func pause() { isPaused = true }

    public func resume() {
        guard isPaused else { return }
        isPaused = false
        let waiting = deferred
        deferred = []
        for work in waiting { time.schedule(after: time.microseconds(1...50), work) }
    }

    public func end() {
        guard isAlive else { return }
        isAlive = false
        deferred = []
        let exitHandlers = exitHandlers
        self.exitHandlers = []
        for handler in exitHandlers { handler() }
        let open = connections.values.sorted { $0.number < $1.number }
        connections = [:]
        for connection in open { connection.processEnded() }
    }
}

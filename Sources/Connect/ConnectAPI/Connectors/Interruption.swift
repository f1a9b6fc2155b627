private import Synchronization

/// A thread-safe signal that the worker is stopping a connector or a task. An interruption cannot be withdrawn.
public final class Interruption: Sendable {
    private struct Handlers {
        var nextID = 0
        var active: [(id: Int, run: @Sendable () -> Void)] = []
    }

    private let requested = Atomic(false)
    private let handlers = Mutex(Handlers())

    /// Creates an interruption that has not been requested.
    public init() {}

    /// True once an interruption has been requested.
    public var isRequested: Bool { requested.load(ordering: .acquiring) }

    /// Checks whether the caller must stop.
    ///
    /// - Throws: ``ConnectError/interrupted`` if an interruption was requested.
    public func check() throws(ConnectError) {
        if isRequested { throw .interrupted }
    }

    /// Requests the interruption and runs the active handlers on the calling thread.
    public func request() {
        handlers.withLock { handlers in
            guard !requested.exchange(true, ordering: .acquiringAndReleasing) else { return }
            for handler in handlers.active { handler.run() }
        }
    }

    /// Runs `body`, and calls `handler` at most once if an interruption is requested before `body` returns.
    ///
    /// The handler ends a blocking call, for example by shutting down its socket. The handler may run on another
    /// thread, must return promptly, and must not call `request` or `withHandler`. The handler never runs after this
    /// method has returned.
    ///
    /// - Throws: The error of `body`.
    public func withHandler<Result, Failure: Error>(
        _ handler: @escaping @Sendable () -> Void, during body: () throws(Failure) -> Result
    ) throws(Failure) -> Result {
        let id = handlers.withLock { handlers in
            handlers.nextID += 1
            if isRequested { handler() } else { handlers.active.append((handlers.nextID, handler)) }
            return handlers.nextID
        }
        defer { handlers.withLock { $0.active.removeAll { $0.id == id } } }
        return try body()
    }
}

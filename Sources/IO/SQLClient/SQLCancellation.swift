internal import CSQL
internal import Synchronization

/// A cancellation token for database connections. Any thread can use it to abort their current and future operations.
public final class SQLCancellation: Sendable {
    private let flag = Atomic(false)
    /// The sockets of connections that block inside their library and so cannot check the flag.
    private let sockets = Mutex<Set<Int32>>([])

    public init() {}

    public var isCancelled: Bool { flag.load(ordering: .acquiring) }

    public func cancel() {
        flag.store(true, ordering: .releasing)
        sockets.withLock { $0.forEach(csql_shutdown) }
    }

    func register(socket: Int32) { sockets.withLock { _ = $0.insert(socket) } }

    /// Call this method before closing the socket, because the kernel may reuse the descriptor of a closed socket.
    func unregister(socket: Int32) { sockets.withLock { _ = $0.remove(socket) } }
}

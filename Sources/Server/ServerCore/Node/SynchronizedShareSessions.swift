public import Shares
internal import Synchronization

/// The broker's share session cache. All loops share it, because a member may reconnect on a different loop.
public final class SynchronizedShareSessions: Sendable {
    private let sessions: Mutex<ShareSessionCache>
    private let connections = Atomic<UInt64>(0)

    init(countMax: Int) { sessions = Mutex(ShareSessionCache(countMax: countMax)) }

    /// Returns a unique ID for a connection that carries share sessions.
    public func nextConnectionID() -> UInt64 {
        connections.add(1, ordering: .relaxed).newValue
    }

    public func withSessions<Value: Sendable>(
        _ body: (inout ShareSessionCache) throws(ShareSessionError) -> Value
    ) throws(ShareSessionError) -> Value {
        let result: Result<Value, ShareSessionError> = sessions.withLock { sessions in
            do throws(ShareSessionError) {
                return .success(try body(&sessions))
            } catch {
                return .failure(error)
            }
        }
        return try result.get()
    }

    public func has(_ member: ShareSessionKey) -> Bool { sessions.withLock { $0.has(member) } }

    public var count: Int { sessions.withLock { $0.count } }

    public func end(_ member: ShareSessionKey) -> Bool { sessions.withLock { $0.end(member) } }

    public func connectionClosed(_ connection: UInt64) -> [ShareSessionKey] {
        sessions.withLock { $0.connectionClosed(connection) }
    }
}

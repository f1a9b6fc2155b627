internal import Model
internal import Ports
internal import Shares
internal import Synchronization

/// The broker's share session cache. All loops share it, because a member may reconnect on a different loop.
final class SynchronizedShareSessions: Sendable {
    private let sessions: Mutex<ShareSessionCache>
    private let connections = Atomic<UInt64>(0)

    init(countMax: Int) { sessions = Mutex(ShareSessionCache(countMax: countMax)) }

    /// Returns a unique ID for a connection that carries share sessions.
    func nextConnectionID() -> UInt64 {
        connections.add(1, ordering: .relaxed).newValue
    }

    func withSessions<Value: Sendable>(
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

    func has(_ member: ShareSessionKey) -> Bool { sessions.withLock { $0.has(member) } }

    var count: Int { sessions.withLock { $0.count } }

    func end(_ member: ShareSessionKey) -> Bool { sessions.withLock { $0.end(member) } }

    func connectionClosed(_ connection: UInt64) -> [ShareSessionKey] {
        sessions.withLock { $0.connectionClosed(connection) }
    }
}

extension Shard {
    /// Ends a member's share session and releases its acquired records.
    func endShareSession(of member: ShareSessionKey) {
        if node.shareSessions.end(member) { releaseRecords(of: member) }
    }

    func shareConnectionClosed(_ connection: UInt64) {
        for member in node.shareSessions.connectionClosed(connection) {
            shares.metrics.sessionLost()
            releaseRecords(of: member)
        }
    }

    /// Releases the member's records on all loops, after the member's requests that are already queued there.
    private func releaseRecords(of member: ShareSessionKey) {
        for peer in peers { peer.post { $0.shares.memberLeft(member) } }
    }
}

internal import Model
internal import Ports
internal import Shares
internal import Synchronization

/// The broker's share session cache. All loops share it, because a member may reconnect on a different loop.
final class ShareSessionKeeper: Sendable {
    private let sessions: Mutex<ShareSessions>
    private let connections = Atomic<UInt64>(0)

    init(countMax: Int) { sessions = Mutex(ShareSessions(countMax: countMax)) }

    /// Returns a unique ID for a connection that carries share sessions.
    func nameConnection() -> UInt64 {
        connections.add(1, ordering: .relaxed).newValue
    }

    func use<Answer: Sendable>(
        _ body: (inout ShareSessions) throws(ShareSessionRefusal) -> Answer
    ) throws(ShareSessionRefusal) -> Answer {
        let result: Result<Answer, ShareSessionRefusal> = sessions.withLock { sessions in
            do throws(ShareSessionRefusal) {
                return .success(try body(&sessions))
            } catch {
                return .failure(error)
            }
        }
        return try result.get()
    }

    func has(_ member: ShareMember) -> Bool { sessions.withLock { $0.has(member) } }

    var count: Int { sessions.withLock { $0.count } }

    func end(_ member: ShareMember) -> Bool { sessions.withLock { $0.end(member) } }

    func connectionClosed(_ connection: UInt64) -> [ShareMember] {
        sessions.withLock { $0.connectionClosed(connection) }
    }
}

extension Shard {
    /// Ends a member's share session and releases its acquired records.
    func endShareSession(of member: ShareMember) {
        if node.shareSessions.end(member) { freeRecords(of: member) }
    }

    func shareConnectionClosed(_ connection: UInt64) {
        for member in node.shareSessions.connectionClosed(connection) {
            shares.metrics.sessionLost()
            freeRecords(of: member)
        }
    }

    /// Releases the member's records on all loops, after the member's requests that are already queued there.
    private func freeRecords(of member: ShareMember) {
        for peer in peers { peer.post { $0.shares.memberLeft(member) } }
    }
}

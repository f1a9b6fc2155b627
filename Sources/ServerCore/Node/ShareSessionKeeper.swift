package import Shares
internal import Synchronization

/// The broker's share session cache. All loops share it, because a member may reconnect on a different loop.
package final class ShareSessionKeeper: Sendable {
    private let sessions: Mutex<ShareSessions>
    private let connections = Atomic<UInt64>(0)

    init(countMax: Int) { sessions = Mutex(ShareSessions(countMax: countMax)) }

    /// Returns a unique ID for a connection that carries share sessions.
    package func nameConnection() -> UInt64 {
        connections.add(1, ordering: .relaxed).newValue
    }

    package func use<Answer: Sendable>(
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

    package func has(_ member: ShareMember) -> Bool { sessions.withLock { $0.has(member) } }

    package var count: Int { sessions.withLock { $0.count } }

    package func end(_ member: ShareMember) -> Bool { sessions.withLock { $0.end(member) } }

    package func connectionClosed(_ connection: UInt64) -> [ShareMember] {
        sessions.withLock { $0.connectionClosed(connection) }
    }
}

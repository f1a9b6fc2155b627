internal import Ports
internal import ServerCore
package import Shares

extension ShardShares {
    /// Ends a member's share session and releases its acquired records.
    package func endShareSession(of member: ShareMember) {
        if context.node.shareSessions.end(member) { freeRecords(of: member) }
    }

    package func shareConnectionClosed(_ connection: UInt64) {
        for member in context.node.shareSessions.connectionClosed(connection) {
            metrics.sessionLost()
            freeRecords(of: member)
        }
    }

    /// Releases the member's records on all loops, after the member's requests that are already queued there.
    private func freeRecords(of member: ShareMember) {
        for peer in peers { peer.post { $0.memberLeft(member) } }
    }
}

internal import Ports
internal import ServerCore
package import Shares

extension SharePartitionManager {
    /// Ends a member's share session and releases its acquired records.
    package func endShareSession(of member: ShareSessionKey) {
        if context.node.shareSessions.end(member) { releaseRecords(of: member) }
    }

    package func shareConnectionClosed(_ connection: UInt64) {
        for member in context.node.shareSessions.connectionClosed(connection) {
            metrics.sessionLost()
            releaseRecords(of: member)
        }
    }

    /// Releases the member's records on all loops, after the member's requests that are already queued there.
    private func releaseRecords(of member: ShareSessionKey) {
        for peer in peers { peer.post { $0.memberLeft(member) } }
    }
}

package import KRaftServer
package import Ports

/// The components that a request handler can reach without the metadata loop, which may be busy.
package struct QuorumAccess: Sendable {
    package let driver: LoopBound<RaftDriver>
    /// The brokers' sessions, or nil if the node does not have the controller role.
    package let sessions: BrokerSessionTable?
}

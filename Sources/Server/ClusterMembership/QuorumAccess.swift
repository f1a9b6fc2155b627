package import KRaftServer
package import Ports

/// The quorum's components that a request handler can use directly, without waiting for the metadata loop.
package struct QuorumAccess: Sendable {
    package let driver: LoopBound<RaftDriver>
    /// The heartbeat sessions of the brokers, or nil if the node does not have the controller role.
    package let sessions: BrokerSessionTable?
}

package import KRaftServer
package import Ports

/// Gives request handlers direct access to the Raft driver and the brokers' heartbeat sessions. With this access, a
/// handler need not wait for the metadata loop.
package struct QuorumAccess: Sendable {
    package let driver: LoopBound<RaftDriver>
    /// The heartbeat sessions of the brokers, or nil if the node does not have the controller role.
    package let sessions: BrokerSessionTable?
}

package import Model
internal import Replication

extension Partition {
    /// The replica's role in the current leader epoch.
    package enum RoleKind: Equatable {
        case leader
        case follower(of: BrokerID)
        /// The partition has no leader, the log is offline, or this replica was elected but cannot lead yet.
        case idle
    }

    package var role: RoleKind {
        if leader != nil { return .leader }
        guard let leaderID = follower?.leader else { return .idle }
        return .follower(of: leaderID)
    }

    package var highWatermark: Offset {
        leader?.highWatermark ?? follower?.highWatermark ?? idleHighWatermark
    }

    // MARK: Transitions

    // Only these methods change the role. A replica changes between leader and follower only through the idle role.

    func setIdleRole(highWatermark: Offset) {
        (leader, follower, idleHighWatermark) = (nil, nil, highWatermark)
        replicaManager.recount(self)
    }

    func setLeaderRole(_ state: LeaderReplica) {
        (leader, follower) = (state, nil)
        replicaManager.recount(self)
    }

    func setFollowerRole(_ state: FollowerReplica) {
        (leader, follower) = (nil, state)
        replicaManager.recount(self)
    }
}

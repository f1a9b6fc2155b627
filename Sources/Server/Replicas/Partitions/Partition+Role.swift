internal import Metadata
package import Model
package import Replication
internal import ServerCore

extension Partition {
    /// The replica's role in the current leader epoch.
    package enum RoleKind: Equatable {
        case leader
        case follower(of: BrokerID)
        /// The partition has no leader, the log is offline, or this replica was elected but cannot lead yet.
        case idle
    }

    /// The replica's role and its state. A replica changes between leader and follower only through `idle`.
    enum RoleState {
        case idle(highWatermark: Offset)
        case leader(LeaderReplica)
        case follower(FollowerReplica)
    }

    package var role: RoleKind {
        switch roleState {
        case .idle: .idle
        case .leader: .leader
        case .follower(let follower): .follower(of: follower.leader)
        }
    }

    /// True if this replica is in the ISR or the ELR, according to this broker's metadata. Such a replica has all
    /// committed records.
    var isElectable: Bool {
        assigned.inSyncReplicas.contains(context.nodeID)
            || context.image.partition(key)?.eligibleLeaderReplicas.contains(context.nodeID) == true
    }

    package var highWatermark: Offset {
        switch roleState {
        case .idle(let highWatermark): highWatermark
        case .leader(let leader): leader.highWatermark
        case .follower(let follower): follower.highWatermark
        }
    }

    /// The leader state machine, or nil if this replica has another role. It cannot be used to change the role.
    package var leader: LeaderReplica? {
        get { if case .leader(let state) = roleState { state } else { nil } }
        _modify {
            var state = leader
            // Move the state out of the enum during the change, so that copy-on-write does not copy its arrays.
            if let state { roleState = .idle(highWatermark: state.highWatermark) }
            defer { if let state { roleState = .leader(state) } }
            yield &state
        }
    }

    /// The follower state machine, or nil if this replica has another role. It cannot be used to change the role.
    package var follower: FollowerReplica? {
        get { if case .follower(let state) = roleState { state } else { nil } }
        _modify {
            var state = follower
            // Move the state out of the enum during the change, so that copy-on-write does not copy its arrays.
            if let state { roleState = .idle(highWatermark: state.highWatermark) }
            defer { if let state { roleState = .follower(state) } }
            yield &state
        }
    }
}

package import Model

/// The result of describing the metadata quorum.
package enum QuorumState: Sendable {
    case described(QuorumHealthData)
    /// The nodes that have responded report that there is no active controller. A request that merely times out never
    /// causes this state.
    case noLeader
    /// The quorum could not be described for a reason other than a missing leader, such as a missing ACL or a timeout.
    case unknown(reason: String)

    /// True if no controller is active, or if the active controller has lost its majority and is about to resign.
    package var isLost: Bool {
        switch self {
        case .noLeader: true
        case .unknown: false
        case .described(let quorum):
            quorum.leader == .none || quorum.silentVoterCount * 2 >= max(quorum.voters.count, 1)
        }
    }

    /// The leader's view of the quorum, even if that leader has lost its majority.
    package var described: QuorumHealthData? {
        guard case .described(let quorum) = self else { return nil }
        return quorum
    }
}

/// The metadata quorum as its leader sees it. All times come from the leader's clock.
package struct QuorumHealthData: Sendable {
    /// A voter or an observer. Two replicas with the same node ID and different directory IDs are different replicas.
    package struct Replica: Sendable {
        package let id: BrokerID
        package let directoryID: DirectoryID
        package let logEnd: Offset
        /// The time of the replica's last fetch, or `.none`.
        package let lastFetch: Timestamp
        package let lastCaughtUp: Timestamp

        package init(
            id: BrokerID, directoryID: DirectoryID, logEnd: Offset, lastFetch: Timestamp,
            lastCaughtUp: Timestamp
        ) {
            (self.id, self.directoryID, self.logEnd) = (id, directoryID, logEnd)
            // Clamp negative timestamps to `.none` (-1). A very negative timestamp from a server could otherwise
            // overflow a subtraction.
            (self.lastFetch, self.lastCaughtUp) = (max(lastFetch, .none), max(lastCaughtUp, .none))
        }
    }

    /// The time without a fetch after which a replica is considered absent. A running replica fetches at least every
    /// 500 ms.
    package static let fetchTimeout = Duration.milliseconds(1_500)
    /// A node is considered down if it has not fetched metadata for this long. The limit is longer than `fetchTimeout`,
    /// because a working node on an overloaded machine can pause for longer than `fetchTimeout`.
    private static let silenceMax = Duration.seconds(5)
    /// How long a fetching voter may stay behind the high watermark before it no longer counts as active.
    private static let lagTimeout = Duration.seconds(5)

    package internal(set) var leader: BrokerID
    package let epoch: Term
    package let highWatermark: Offset
    package internal(set) var voters: [Replica]
    package let observers: [Replica]
    /// The current time on the quorum leader's clock, or nil if the DescribeQuorum response has no timestamps (version
    /// 0).
    let leaderTime: Timestamp?

    package init(
        leader: BrokerID, epoch: Term, highWatermark: Offset, voters: [Replica],
        observers: [Replica]
    ) {
        (self.leader, self.epoch, self.highWatermark) = (leader, epoch, highWatermark)
        (self.voters, self.observers) = (voters, observers)
        // The leader reports its current time as its own last fetch. The latest fetch of another replica is only a
        // fallback, because that fetch can lie in the future after the leader's clock was set back.
        let timed = (voters + observers).filter { $0.lastFetch != .none }
        leaderTime = timed.first { $0.id == leader }?.lastFetch ?? timed.map(\.lastFetch).max()
    }

    package var majority: Int { voters.count / 2 + 1 }

    /// The time since any process with this node ID last fetched, or nil if that time is unknown.
    package func timeSinceFetch(ofNode id: BrokerID) -> Duration? {
        (voters + observers).filter { $0.id == id }.compactMap { timeSinceFetch(of: $0) }.min()
    }

    /// Returns nil if the replica has never fetched, or if the leader's clock was set back to before the last fetch.
    private func timeSinceFetch(of replica: Replica) -> Duration? {
        guard let leaderTime, replica.lastFetch != .none, replica.lastFetch <= leaderTime else {
            return nil
        }
        return leaderTime - replica.lastFetch
    }

    private func isFetching(_ replica: Replica) -> Bool {
        timeSinceFetch(of: replica).map { $0 <= Self.fetchTimeout } ?? false
    }

    /// Returns true if the quorum leader has received no fetch from the node for more than `silenceMax`.
    func isSilent(_ id: BrokerID) -> Bool {
        timeSinceFetch(ofNode: id).map { $0 > Self.silenceMax } ?? false
    }

    /// The number of voters that have not fetched for a long time. A voter that has never fetched from this leader does
    /// not count, because the leader may have just been elected.
    fileprivate var silentVoterCount: Int {
        voters.count { $0.id != leader && timeSinceFetch(of: $0) ?? .zero > Self.silenceMax }
    }

    /// The voters that have not fetched recently. The list includes a voter whose node now fetches only as an observer,
    /// which happens after the node's metadata directory was replaced (KIP-853).
    package var absentVoters: [BrokerID] {
        guard leaderTime != nil else { return [] }
        return voters.filter { $0.id != leader && !isFetching($0) }.map(\.id)
    }

    /// The nodes that have fetched recently and that are not voters.
    var fetchingObservers: Set<BrokerID> {
        Set(observers.filter(isFetching).map(\.id)).subtracting(voters.map(\.id))
    }

    /// The voters that are fetching, but have been behind the high watermark for too long.
    package var laggingVoters: [Replica] {
        voters.filter {
            $0.id != leader && isFetching($0) && $0.logEnd < highWatermark
                && $0.lastFetch - $0.lastCaughtUp > Self.lagTimeout
        }
    }

    /// The voters that have stopped fetching because their node now has a different metadata directory (KIP-853). Such
    /// a node is running, but fetches only as an observer.
    package var replacedVoters: [Replica] {
        voters.filter { voter in
            voter.id != leader && !isFetching(voter)
                && observers.contains {
                    $0.id == voter.id && $0.directoryID != voter.directoryID && isFetching($0)
                }
        }
    }
}

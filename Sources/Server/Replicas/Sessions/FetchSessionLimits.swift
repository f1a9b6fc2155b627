internal import Metadata
internal import Model
internal import Ports
internal import ServerCore

/// The node-wide limits on fetch sessions and on the partitions that these sessions cache.
///
/// The limits are needed because a session stays in memory between requests, and each request can add partitions to it.
/// A client whose session exceeds a limit loses the session. The client then continues with full fetch requests, just
/// as it does when the session cache has no free slot (KIP-227).
enum FetchSessionLimits {
    /// The maximum number of partitions in a consumer's session that are unknown to the broker. They may be new or
    /// deleted.
    static let unknownPartitionsMax = 1_000
    /// The maximum total number of partitions in a broker's consumer fetch sessions. A broker with little memory uses a
    /// lower limit.
    ///
    /// A second limit applies to the consumer sessions and follower sessions combined. It is twice the consumer limit.
    static let partitionsMax = 500_000
    /// The number of fetch session slots that this broker provides to followers, for each log directory of each
    /// registered broker.
    ///
    /// For each of its log directories, a follower opens one session per event loop. After a restart, the follower
    /// briefly needs twice as many slots, because its old sessions still exist. 64 slots thus support followers with up
    /// to 32 event loops, which is well above the default maximum of 8.
    static let followerSlotsPerDirectory = 64
    /// The length of the longest valid topic name.
    static let nameBytesMax = 249
}

extension FetchSessionManager {
    /// Returns true if `reader` is a follower with the current epoch of a registered broker.
    func hasCurrentEpoch(_ reader: FetchClient) -> Bool {
        guard case .follower(let id, let epoch) = reader else { return false }
        return context.image.broker(id)?.epoch == epoch
    }

    /// Returns true if the node can open another fetch session. Followers and other clients have separate limits.
    func hasFreeSlot(forFollower isFollower: Bool) -> Bool {
        let slots =
            isFollower
            ? context.image.allBrokers.reduce(0) { $0 + max(1, $1.directories.count) }
                * FetchSessionLimits.followerSlotsPerDirectory
            : context.node.fetchSessionSlots
        return budget.total(ofFollowers: isFollower).sessions < slots
    }

    /// Evicts this event loop's unused fetch sessions if the node has no free session slot. Followers and other clients
    /// have separate slots, so this method evicts only the kind of session whose slots are all in use.
    ///
    /// Every loop calls this method periodically, because the client that needs a slot may be connected to another
    /// loop.
    package func evictUnusedSessions() {
        for isFollower in [false, true]
        where sessions.count > 0 && !hasFreeSlot(forFollower: isFollower) {
            sessions.evictUnused(ofFollowers: isFollower, now: context.loop.now)
            publishUsage()
        }
    }

    /// Returns true if a fetch session may cache the partitions `added` in addition to `cached`. Otherwise increments
    /// the request limit metric and returns false.
    func sessionMayCache(
        _ added: [FetchPartitionParams], besides cached: ArraySlice<FetchPartitionParams>,
        isFollower: Bool
    ) -> Bool {
        func isUnknown(_ target: FetchPartitionParams) -> Bool {
            context.topic(target.key.topic)?.partition(target.key.partition) == nil
        }
        func hasLongName(_ target: FetchPartitionParams) -> Bool {
            guard case .name(let name) = target.key.topic else { return false }
            return name.utf8.count > FetchSessionLimits.nameBytesMax
        }
        // A follower can learn of many new partitions before its leader does.
        let unknown = isFollower ? [] : added.filter(isUnknown)
        let consumerMax = min(
            FetchSessionLimits.partitionsMax, context.node.memory.fetchSessionPartitionsMax)
        let consumerCount = budget.total(ofFollowers: false).partitions + added.count
        let isAllowed =
            (isFollower || consumerCount <= consumerMax)
            && consumerCount + budget.total(ofFollowers: true).partitions <= consumerMax * 2
            && !added.contains(where: hasLongName)
            && (unknown.isEmpty
                || unknown.count + cached.count(where: isUnknown)
                    <= FetchSessionLimits.unknownPartitionsMax)
        if !isAllowed { context.metrics.network.limitReached(.fetchSession) }
        return isAllowed
    }
}

internal import Metadata
internal import Model
internal import Ports
internal import ServerCore

/// Limits on the partitions that fetch sessions cache.
///
/// A session outlives its requests and grows with each of them. A client whose session exceeds a limit loses the
/// session and continues with full fetch requests, as it does when the cache has no free slot (KIP-227).
enum FetchSessionLimits {
    /// The maximum number of partitions in a consumer's session that are unknown to the broker. They may be new or
    /// deleted.
    static let unknownPartitionsMax = 1_000
    /// The maximum total number of partitions in a broker's fetch sessions. Beyond it, consumers get no session. The
    /// limit for followers is twice as high.
    static let partitionsMax = 500_000
    /// The length of the longest valid topic name.
    static let nameBytesMax = 249
}

extension FetchSessionManager {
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
        let nodeMax = consumerMax * (isFollower ? 2 : 1)
        let isAllowed =
            sessions.partitionCount + added.count <= nodeMax / context.node.world.dataLoops.count
            && !added.contains(where: hasLongName)
            && (unknown.isEmpty
                || unknown.count + cached.count(where: isUnknown)
                    <= FetchSessionLimits.unknownPartitionsMax)
        if !isAllowed { context.metrics.network.limitReached(.fetchSession) }
        return isAllowed
    }
}

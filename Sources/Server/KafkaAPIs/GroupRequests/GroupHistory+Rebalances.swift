internal import Bytes
internal import Groups
internal import InternalRecords
internal import Model
internal import Wire

extension GroupHistory {
    /// Encodes a group's recent rebalances, and the one in progress.
    static func encoded(
        of group: Identifier, in shard: GroupCoordinatorShard, now: Instant
    ) -> SharedBytes? {
        var history = GroupHistory()
        history.current = shard.currentRebalance(of: group).map { rebalance in
            GroupHistory.CurrentRebalance(
                cause: rebalance.cause.text, memberID: rebalance.member,
                elapsedMs: (now - rebalance.start).inMilliseconds,
                remainingMs: rebalance.deadline.map { max(($0 - now).inMilliseconds, 0) } ?? -1,
                awaitedMemberIDs: rebalance.awaitedMembers)
        }
        history.rebalances = shard.history(of: group).map { rebalance in
            GroupHistory.Rebalance(
                cause: rebalance.cause.text, memberID: rebalance.member,
                beganMs: rebalance.startTime.rawValue, tookMs: rebalance.duration.inMilliseconds,
                waitedForMemberID: rebalance.waitedFor, hasTimedOut: rebalance.hasTimedOut,
                generation: rebalance.generation, members: Int32(clamping: rebalance.members))
        }
        do throws(EncodeError) {
            var writer = ByteWriter(capacity: 256)
            try history.encode(to: &writer, version: 0)
            return writer.finish()
        } catch {
            // The history is an optional diagnostic. The group is described without it.
            return nil
        }
    }
}

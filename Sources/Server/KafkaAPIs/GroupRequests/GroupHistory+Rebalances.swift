internal import Groups
internal import InternalRecords
internal import Model
internal import Wire

extension GroupHistory {
    /// Encodes a group's recent rebalances as a tagged field. Returns no fields unless the client requested the
    /// history.
    static func fields(
        _ rebalances: [Groups.RebalanceSummary], isRequested: Bool
    ) -> [RawTaggedField] {
        guard isRequested else { return [] }
        var history = GroupHistory()
        history.rebalances = rebalances.map { rebalance in
            var entry = GroupHistory.Rebalance()
            entry.cause = rebalance.cause.text
            entry.memberID = rebalance.member
            entry.beganMs = rebalance.startTime.rawValue
            entry.tookMs = rebalance.duration.inMilliseconds
            entry.waitedForMemberID = rebalance.waitedFor
            entry.hasTimedOut = rebalance.hasTimedOut
            entry.generation = rebalance.generation
            entry.members = Int32(clamping: rebalance.members)
            return entry
        }
        do throws(EncodeError) {
            return [try history.field()]
        } catch {
            // The history is an optional diagnostic. The group is described without it.
            return []
        }
    }
}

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
        history.rebalances = rebalances.map { done in
            var entry = GroupHistory.Rebalance()
            entry.cause = done.cause.text
            entry.memberID = done.member
            entry.beganMs = done.startTime.rawValue
            entry.tookMs = done.duration.inMilliseconds
            entry.waitedForMemberID = done.waitedFor
            entry.hasTimedOut = done.hasTimedOut
            entry.generation = done.generation
            entry.members = Int32(clamping: done.members)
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

internal import Metadata
public import Model

/// A rebalance in which the members wait for the coordinator, and not for another member.
public struct CoordinatorWait: Hashable, Sendable {
    /// The protocol of the group.
    public enum Kind: Sendable { case classic, consumer, share, streams }

    public let group: Identifier
    public let kind: Kind
    /// The generation of a classic group, or the epoch of the latest assignment for any other group. A caller can
    /// compare this number with an earlier value to determine whether the group is still in the same rebalance.
    public let epoch: Int32
}

extension GroupCoordinatorShard {
    /// Returns the rebalancing groups that wait only for the coordinator: the members have completed their steps, but
    /// the coordinator is delaying the next assignment. The order of the result is unspecified.
    public func coordinatorWaits(now: Instant, time: Timestamp) -> [CoordinatorWait] {
        let context = GroupEventContext(now: now, time: time, settings: settings, random: random)
        var waits: [CoordinatorWait] = []
        for group in classicCensus.assigning.compactMap({ classic[$0] })
        where !group.members.isEmpty && group.allHaveJoined {
            waits.append(CoordinatorWait(group: group.id, kind: .classic, epoch: group.generation))
        }
        for group in consumers.assigning
        where group.timeUntilNextAssignment(image, context) > .zero {
            waits.append(
                CoordinatorWait(group: group.id, kind: .consumer, epoch: group.targetEpoch))
        }
        for group in shares.assigning
        where group.timeUntilNextAssignment(image, context) > .zero {
            waits.append(CoordinatorWait(group: group.id, kind: .share, epoch: group.targetEpoch))
        }
        for group in streams.assigning
        where timeUntilNextAssignment(of: group, context) > .zero {
            waits.append(CoordinatorWait(group: group.id, kind: .streams, epoch: group.targetEpoch))
        }
        return waits
    }
}

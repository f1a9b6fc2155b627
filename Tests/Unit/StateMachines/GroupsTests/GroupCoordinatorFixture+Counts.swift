import Metadata
import Model
import Testing

@testable import Groups

extension GroupCoordinatorFixture {
    /// Checks that the counts and indexes which the shard updates with each change equal a scan of all groups. Large
    /// groups and shards are skipped, because the fixture calls this method after each event.
    func checkCounts() {
        guard shard.groupCount + shard.offsets.count < 20 else { return }
        func counts(_ states: [String]) -> [String: Int] {
            Dictionary(grouping: states) { $0 }.mapValues(\.count)
        }
        let scanned = GroupCounts(
            classic: counts(shard.classic.values.map(\.phase.name)),
            consumer: counts(shard.consumers.groups.values.map(\.state)),
            share: counts(shard.shares.groups.values.map(\.state)),
            streams: counts(shard.streams.groups.values.map(\.state)), offsets: shard.offsets.count)
        #expect(shard.groupCounts == scanned)
        let topics = Set(shard.offsets.groups.values.flatMap(\.keys))
        #expect(Set(shard.offsets.byTopic.topics) == topics)
        for group in shard.consumers.groups.values where group.members.count < 10 {
            let members = group.sortedMembers
            let subscribed = Set(members.flatMap(group.topics(of:)))
            #expect(group.subscribedTopics == subscribed.sorted())
            #expect(
                subscribed.allSatisfy { shard.consumers.ids(affectedBy: [$0]).contains(group.id) })
            let areAllReconciled = members.allSatisfy {
                $0.hasLeftTemporarily || $0.state == .stable && $0.epoch == group.targetEpoch
            }
            #expect(group.areAllReconciled == areAllReconciled)
        }
    }
}

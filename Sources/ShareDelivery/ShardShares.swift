internal import Configuration
package import Coordinators
internal import Metadata
package import Model
package import Ports
package import Replicas
internal import ServerCore
package import Shares

/// The share partitions of one loop, by group (KIP-932), like Kafka's `SharePartitionManager`.
package final class ShardShares {
    /// The most share partitions (pairs of group and partition) per loop. This stops clients from exhausting memory
    /// with arbitrary group IDs.
    static let countMax = 100_000

    let context: ShardContext
    private let replicaManager: ReplicaManager
    private let coordinatorManager: CoordinatorManager
    /// The share delivery state of all shards by index, this one included. Set before the loops serve.
    package var peers: [LoopBound<ShardShares>] = []
    private var groups: [Identifier: [PartitionKey: SharedPartition]] = [:]
    /// A cache of the settings per group, invalidated by config changes.
    private var settings: [Identifier: ShareSettings] = [:]
    private static let settingsMax = 1000
    private var count = 0
    let metrics: ShareMetrics

    package init(replicaManager: ReplicaManager, coordinatorManager: CoordinatorManager) {
        context = replicaManager.context
        self.replicaManager = replicaManager
        self.coordinatorManager = coordinatorManager
        metrics = ShareMetrics(registry: context.node.metrics)
    }

    /// The client that reads and writes the state of share partitions.
    var sharePersister: SharePersister { coordinatorManager.sharePersister }

    // MARK: Members

    /// Acquires available records for a member from `parts`, in order, up to the limits in the request.
    func give(_ parts: [SharePart], _ ask: ShareAsk) -> [(Int, ShareAnswer)] {
        replicaManager.resetCopyAllowance()
        var ask = ask
        return parts.map { part in
            guard let partition = replicaManager.partitions[part.key] else {
                return (part.index, ShareAnswer(refusal: replicaManager.absence(of: part.key)))
            }
            if let refusal = partition.refusal(currentLeaderEpoch: .none) {
                return (part.index, ShareAnswer(refusal: refusal))
            }
            // Do not add a member without a share session, because nothing would ever remove it.
            let known = groups[ask.member.group]?[part.key]
            guard known?.has(ask.member.id) == true || context.node.shareSessions.has(ask.member)
            else {
                var answer = ShareAnswer()
                answer.isPointless = true
                return (part.index, answer)
            }
            guard let shared = known ?? begin(partition, with: ask.member.group) else {
                return (part.index, ShareAnswer(error: .offsetNotAvailable))
            }
            let answer = shared.give(ask)
            ask.wish.recordsMax = max(ask.wish.recordsMax - answer.count, 0)
            ask.bytesMax = max(ask.bytesMax - answer.recordBytes, 0)
            if answer.count > 0 { ask.takesOversized = false }
            return (part.index, answer)
        }
    }

    /// Parks a fetch. `watch` fires when a partition has changed since its `seen` change count.
    func watch(
        _ parts: [(key: PartitionKey, seen: UInt64)], of group: Identifier, _ watch: ShareWatch
    ) {
        for part in parts {
            guard let shared = groups[group]?[part.key] else { return watch.fire() }
            shared.watch(watch, seen: part.seen)
        }
    }

    /// Applies a member's acknowledgements to one partition. `done` is called once, on this loop.
    func acknowledge(
        _ words: ShareAcknowledgement, of key: PartitionKey, by member: ShareMember,
        _ done: @escaping (ShareAnswer) -> Void
    ) {
        guard let partition = replicaManager.partitions[key] else {
            return done(ShareAnswer(refusal: replicaManager.absence(of: key)))
        }
        if let refusal = partition.refusal(currentLeaderEpoch: .none) {
            return done(ShareAnswer(refusal: refusal))
        }
        // Without a share partition, as after a leader change, the member has no acquired records here.
        guard let shared = groups[member.group]?[key] else {
            return done(ShareAnswer(error: .invalidRecordState))
        }
        shared.acknowledge(words, by: member.id) { error in
            var answer = ShareAnswer(error: error)
            if error == .notLeaderOrFollower { answer.currentLeader = partition.currentLeader }
            done(answer)
        }
    }

    /// Releases a member's acquired records after its share session has ended.
    func memberLeft(_ member: ShareMember) {
        for shared in inOrder(groups[member.group]) { shared.left(member.id) }
    }

    private func begin(_ partition: Partition, with group: Identifier) -> SharedPartition? {
        guard count < Self.countMax else { return nil }
        let shared = SharedPartition(group: group, partition, self)
        groups[group, default: [:]][partition.key] = shared
        partition.sharers.append(shared)
        count += 1
        return shared
    }

    private func inOrder(_ some: [PartitionKey: SharedPartition]?) -> [SharedPartition] {
        (some ?? [:]).values.sorted { $0.partition.name < $1.partition.name }
    }

    // MARK: Lifecycle and settings

    func end(_ shared: SharedPartition) {
        guard !shared.isEnded else { return }
        let key = shared.partition.key
        groups[shared.group]?[key] = nil
        if groups[shared.group]?.isEmpty == true { groups[shared.group] = nil }
        shared.partition.sharers.removeAll { $0 === shared }
        count -= 1
        shared.end()
    }

    package func leadershipBegan(_ partition: Partition, _ epoch: LeaderEpoch) {
        for shared in partition.sharers { shared.leaderEpochChanged(to: epoch) }
    }

    package func leadershipEnded(_ partition: Partition) {
        for shared in partition.sharers { shared.leadershipEnded() }
    }

    package func settings(of group: Identifier) -> ShareSettings {
        if let known = settings[group] { return known }
        var overrides: [String: String] = [:]
        for (name, value) in context.image.config(of: ConfigResource(.group, group)) {
            overrides[name] = value
        }
        let made = ShareSettings(context.brokerSettings, overrides: overrides)
        if settings.count >= Self.settingsMax { settings = [:] }
        settings[group] = made
        return made
    }

    /// Reloads the settings of `group`, or of all groups if it is nil, after a config change.
    package func settingsChanged(of group: Identifier? = nil) {
        if let group { settings[group] = nil } else { settings = [:] }
        for group in group.map({ [$0] }) ?? groups.keys.sorted() {
            for shared in inOrder(groups[group]) { shared.settingsChanged(settings(of: group)) }
        }
    }

    /// Called once a second.
    package func countRecords() {
        var inFlight: Int64 = 0
        for partitions in groups.values {
            for shared in partitions.values { inFlight += shared.mind?.inFlightCount ?? 0 }
        }
        metrics.count(
            partitions: count, inFlight: inFlight,
            sessions: context.index == 0 ? context.node.shareSessions.count : 0)
    }
}

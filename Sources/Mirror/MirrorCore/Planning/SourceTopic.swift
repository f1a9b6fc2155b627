package import BackupCore
package import InternalRecords
internal import Metadata
package import Model

/// A topic of the source cluster, as the source's metadata describes it.
package struct SourceTopic: Equatable, Sendable {
    package var id: TopicID
    package var partitionCount = 0
    package var replicationFactor: Int
    package var highestLeaderEpoch = LeaderEpoch.zero

    /// Returns all topics in the source cluster's metadata (`topology`), keyed by topic name.
    package static func all(in topology: ClusterTopology) -> [Identifier: SourceTopic] {
        var topics: [Identifier: SourceTopic] = [:]
        for (partition, found) in topology.partitions {
            var topic =
                topics[partition.topic]
                ?? SourceTopic(id: found.topicID, replicationFactor: found.replicationFactor)
            topic.partitionCount += 1
            topic.highestLeaderEpoch = max(topic.highestLeaderEpoch, found.leaderEpoch)
            topics[partition.topic] = topic
        }
        return topics
    }
}

/// The configs of a topic of the source cluster.
package struct SourceTopicConfigs: Equatable, Sendable {
    /// The effective value of each config that the source cluster reports for the topic, by config name.
    package var values: [String: String] = [:]
    /// The names of the configs that must be set explicitly on the destination's topic, so that it behaves like the
    /// source cluster's topic.
    package var neededNames: Set<String> = []
    /// The names of the configs that are set explicitly on the source cluster's topic, rather than inherited from the
    /// broker.
    package var ownNames: Set<String> = []
    /// The mirror state that the source cluster stores for this topic. The value is nil unless the source cluster runs
    /// Martlet and itself mirrors or has mirrored the topic from another cluster.
    package var mirrorState: MirroredTopicState?

    package init() {}

    package var isFenced: Bool { SwitchFence { values[$0] } != nil }

    /// The config values to save before a switch. The switch overwrites these configs to make the topic read-only.
    ///
    /// A value is nil if the topic inherits that config from the broker. All values are nil if the topic is already
    /// read-only.
    package var configsBeforeFence: [MirroredTopicState.ReplacedConfig] {
        SwitchFence.configNames.map {
            .init(name: $0, value: ownNames.contains($0) && !isFenced ? values[$0] : nil)
        }
    }
}

/// The progress of a mirror's partitions, as their current leaders have reported it.
package struct MirrorProgress {
    package let reports: [ClusterMirrorReport]
    private var partitions: [PartitionKey: ClusterMirrorReport.Partition] = [:]

    /// Combines the brokers' reports.
    ///
    /// - Parameter leaderEpoch: Returns the current leader epoch of a partition. Reports of other epochs are ignored.
    package init(_ reports: [ClusterMirrorReport], leaderEpoch: (PartitionKey) -> LeaderEpoch?) {
        self.reports = reports
        for partition in reports.lazy.flatMap(\.partitions) {
            let key = PartitionKey(TopicID(partition.topicID), partition.index)
            if leaderEpoch(key)?.rawValue == partition.leaderEpoch { partitions[key] = partition }
        }
    }

    package subscript(topic: TopicID, index: Int) -> ClusterMirrorReport.Partition? {
        partitions[PartitionKey(topic, Int32(index))]
    }

    /// Returns two times, both according to the clock of the broker that coordinates the mirror:
    ///
    /// - `now` is the current time.
    /// - `cutTime` is the time of the mirror's latest cut.
    ///
    /// - Parameter localTime: The value to use for `now` if the coordinating broker has not reported its time.
    func coordinatorClock(of mirror: ClusterMirror, localTime: Timestamp)
        -> (now: Timestamp, cutTime: Timestamp?)
    {
        let coordinator = reports.first { $0.coordinatorTimeMs >= 0 }
        let confirmed = Timestamp(coordinator?.confirmedCutTimeMs ?? -1)
        return (
            coordinator.map { Timestamp($0.coordinatorTimeMs) } ?? localTime,
            mirror.cutTime.map { max($0, confirmed) }
        )
    }

    /// Returns the reports of a topic's partitions in the order of their indexes, or nil if a report is missing.
    package func all(of topic: TopicID, count: Int) -> [ClusterMirrorReport.Partition]? {
        let found = (0..<count).compactMap { self[topic, $0] }
        return found.count == count ? found : nil
    }
}

package import Model
internal import TextFormats

/// A replica that needs to rebuild its log from the leader, but is not currently doing so (decision 0350).
///
/// The replica is *outdated*: the leader's compaction removed tombstones or transaction markers before the replica had
/// fetched them. As a result, the replica may still contain records that were deleted or aborted.
package struct OutdatedReplica: Hashable, Sendable {
    package let partition: TopicPartition
    /// The reason why the replica cannot currently rebuild its log.
    package let obstacle: String

    package init(partition: TopicPartition, obstacle: String) {
        (self.partition, self.obstacle) = (partition, obstacle)
    }
}

extension OutdatedReplica {
    init?(_ json: JSONValue) {
        guard let partition = TopicPartition(parsing: json["partition"]?.string ?? ""),
            let obstacle = json["obstacle"]?.string
        else { return nil }
        self.init(partition: partition, obstacle: obstacle)
    }

    var json: JSONValue { ["partition": partition.description, "obstacle": obstacle] }
}

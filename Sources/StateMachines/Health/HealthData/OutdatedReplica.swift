package import Model
internal import TextFormats

/// An outdated replica that is not currently rebuilding its log from the leader (decision 0350).
///
/// A replica becomes outdated if the leader's compaction removes tombstones or transaction markers before the replica
/// has fetched them. The replica may then still contain records that were deleted or aborted.
package struct OutdatedReplica: Hashable, Sendable {
    package let partition: TopicPartition
    /// The reason why the replica is not being rebuilt.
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

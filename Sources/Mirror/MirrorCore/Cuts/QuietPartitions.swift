package import BackupCore
package import Model

/// The rule that selects the source partitions whose offsets the mirror's coordinator reads with an incremental fetch
/// instead of ListOffsets (decision 0520). The rule selects the *quiet* partitions, whose high watermark has not
/// changed recently.
///
/// An incremental fetch is cheap for unchanged partitions, because its request and its response omit them. For a
/// changed partition, however, the response also contains a record batch.
package struct QuietPartitions {
    /// The time after a change of its high watermark at which a partition becomes quiet.
    private static let quietPeriod = Duration.seconds(5)
    /// The time after a failed fetch during which the mirror reads the offsets of all partitions with ListOffsets. If
    /// the source cluster throttles the mirror's fetches, only a few searches for a failover cut are therefore delayed.
    private static let failureBackoff = Duration.seconds(30)

    private struct Entry {
        let leadership: ClusterTopology.Partition
        let highWatermark: Offset
        let quietTime: Instant
    }

    private var entries: [TopicPartition: Entry] = [:]
    private var retryTime = Instant.zero

    package init() {}

    /// Returns the offset at which a quiet partition must be fetched, or nil if the partition needs ListOffsets.
    ///
    /// A new leader can return an outdated high watermark in a Fetch response, but not in a ListOffsets response
    /// (KIP-207). The first reading in each leader epoch therefore uses ListOffsets.
    package func fetchOffset(
        of partition: TopicPartition, in topology: ClusterTopology, now: Instant
    ) -> Offset? {
        guard let entry = entries[partition], entry.leadership == topology.partitions[partition],
            now >= max(entry.quietTime, retryTime)
        else { return nil }
        return entry.highWatermark
    }

    /// Stores the source cluster's latest high watermarks, and stops tracking the partitions that are not in
    /// `highWatermarks`.
    package mutating func record(
        highWatermarks: [TopicPartition: Offset], in topology: ClusterTopology, now: Instant
    ) {
        let earlier = entries
        entries = [:]
        for (partition, end) in highWatermarks {
            guard let leadership = topology.partitions[partition] else { continue }
            let quietTime = earlier[partition].map {
                $0.highWatermark == end ? $0.quietTime : now + Self.quietPeriod
            }
            entries[partition] = Entry(
                leadership: leadership, highWatermark: end, quietTime: quietTime ?? now)
        }
    }

    /// Records that a fetch has not returned the offsets of a quiet partition.
    package mutating func recordFailedFetch(now: Instant) { retryTime = now + Self.failureBackoff }
}

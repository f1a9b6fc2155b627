package import BackupCore
package import Model

/// The rule that selects the partitions whose offsets the coordinator reads with an incremental fetch instead of
/// ListOffsets (decision 0520).
///
/// A partition is *quiet* if its high watermark has not changed recently. An incremental fetch omits the unchanged
/// partitions from the request and from the response, but returns a batch of a changed partition.
package struct QuietPartitions {
    /// The time after a change of its high watermark at which a partition becomes quiet.
    private static let quietPeriod = Duration.seconds(5)
    /// The time after a failed fetch during which no partition is quiet. A source that throttles the mirror's fetches
    /// therefore delays only a few attempts.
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

    /// Records one reading of all high watermarks, and forgets the partitions that the reading lacks.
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

package import BackupCore
package import Model

/// The rule that selects the source partitions whose offsets the mirror's coordinator reads with an incremental fetch
/// instead of ListOffsets (decision 0520). The rule selects the *quiet* partitions, whose high watermark has not
/// changed recently.
///
/// An incremental fetch is cheap for unchanged partitions, because its request and its response omit them. For a
/// changed partition, however, the response also contains a record batch.
package struct QuietPartitions {
    /// A partition counts as quiet once its high watermark has not changed for this long.
    private static let quietPeriod = Duration.seconds(5)
    /// After a failed fetch, the mirror reads the offsets of all partitions with ListOffsets instead of Fetch for this
    /// long. A source cluster that throttles the mirror's fetches therefore delays only a few of these offset queries.
    private static let failureBackoff = Duration.seconds(30)

    private struct Entry {
        let leadership: ClusterTopology.Partition
        let highWatermark: Offset
        let quietTime: Instant
    }

    private var entries: [TopicPartition: Entry] = [:]
    private var retryTime = Instant.zero

    package init() {}

    /// Returns the offset for a Fetch request that reads the high watermark of a *quiet* partition, which is a
    /// partition without recent writes. Returns nil if the high watermark must be read with ListOffsets instead.
    ///
    /// A new leader can return an outdated high watermark in a Fetch response, but not in a ListOffsets response
    /// (KIP-207). The first request in each leader epoch is therefore ListOffsets.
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

package import BackupCore
package import Model

/// Tracks which partitions of the source cluster are *quiet*, which means that their high watermark has not changed
/// recently (decision 0520).
///
/// The mirror reads the high watermarks of quiet partitions with an incremental fetch. This is cheap, because an
/// incremental fetch omits unchanged partitions. For busy partitions, the mirror uses ListOffsets, because a Fetch
/// response would also contain a record batch for each changed partition.
package struct QuietPartitions {
    /// A partition counts as quiet if its high watermark stays the same for this long.
    private static let quietPeriod = Duration.seconds(5)
    /// How long the mirror reads high watermarks only with ListOffsets after a Fetch request has failed.
    ///
    /// Normally, the mirror uses Fetch to read the high watermarks of quiet partitions. Without this backoff, a source
    /// cluster that throttles fetches would delay every reading.
    private static let failureBackoff = Duration.seconds(30)

    private struct Entry {
        let leadership: ClusterTopology.Partition
        let highWatermark: Offset
        let quietTime: Instant
    }

    private var entries: [TopicPartition: Entry] = [:]
    private var retryTime = Instant.zero

    package init() {}

    /// Returns the fetch offset to use if the mirror can read the partition's high watermark with a Fetch request.
    /// Returns nil if the mirror must use ListOffsets instead. The mirror uses Fetch only for quiet partitions.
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

    /// Records that a Fetch request has failed to return a partition's high watermark. The mirror then reads all high
    /// watermarks with ListOffsets until `failureBackoff` has passed.
    package mutating func recordFailedFetch(now: Instant) { retryTime = now + Self.failureBackoff }
}

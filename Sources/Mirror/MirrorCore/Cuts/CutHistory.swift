internal import BackupCore
internal import InternalRecords
package import Metadata
package import Model

/// The state machine that stores the data from which a mirror computes its failover offsets (decision 0501). These are
/// the offsets, one for each partition, at which a failover can end the logs without splitting a transaction.
///
/// The mirror's coordinator periodically reads the source cluster's high watermarks, and appends them to this history
/// as a `CutAttempt`. An attempt is kept until the mirror has copied the partitions up to its high watermarks. The
/// coordinator computes the failover offsets with a `CutSelection`, stores them in the cluster metadata, and records
/// them here.
///
/// The history exists only in memory. A new coordinator starts with an empty history, but the failover offsets in the
/// cluster metadata remain valid.
package struct CutHistory {
    /// Records when a partition's failover offset was last computed. The failover offset is the offset at which a
    /// failover would end the partition's log.
    struct Completion {
        /// The sequence number of the `CutAttempt` from which the mirror last computed the offset at which a failover
        /// would truncate this partition. A `CutAttempt` is one reading of the source cluster's high watermarks.
        ///
        /// The next computation uses only attempts with a higher number. An older attempt could lower the offset, and a
        /// failover would then lose a transaction that it currently keeps.
        let number: Int
        /// The time up to which a failover would preserve the source partition's data, or nil if that time is unknown.
        /// A failover may lose records that were written to the source cluster after this time.
        let time: Timestamp?
    }

    /// The transactional producers of one source partition, according to DescribeProducers requests. The mirror sends
    /// these requests for partitions that it has not copied completely.
    struct Description {
        var producers: Set<ProducerID>?
        /// Indicates how recent `producers` is. When the DescribeProducers result arrives, this property is set to the
        /// sequence number of the latest reading of the source cluster's high watermarks (`CutAttempt.number`).
        var attemptNumber = 0
        /// The time of the first failed request since the last successful request.
        var failingSince: Instant?
    }

    /// The maximum number of starting points that the mirror tries when it searches for failover offsets that split no
    /// transaction. Each starting point is a stored snapshot of the source cluster's offsets (`CutAttempt`). The mirror
    /// tries the newest snapshot first, and stops at the first success.
    static let startsMax = 6
    /// The size limits of the history, which stores snapshots of the source cluster's offsets (`CutAttempt`).
    /// `attemptsMax` limits the number of snapshots. `entriesMax` limits the total number of partitions and group
    /// offsets in all snapshots.
    ///
    /// While a limit is exceeded, the history removes the snapshot whose two neighbors are closest in time. It never
    /// removes the newest few snapshots (`startsMax`).
    package static let attemptsMax = 300
    private static let entriesMax = 250_000

    /// The stored attempts to find consistent offsets for a failover, oldest first.
    private(set) var attempts: [CutAttempt] = []
    private(set) var completions: [PartitionKey: Completion] = [:]
    private(set) var descriptions: [TopicPartition: Description] = [:]

    package init() {}

    package var attemptCount: Int { attempts.count }

    /// A warning for the operator that a failover could split a transaction, or nil.
    ///
    /// The mirror sometimes has to assume that the network delays to all source brokers are nearly equal (see
    /// `PipelinedReadings`). The warning is present if the mirror has recently relied on that assumption to compute the
    /// offsets at which a failover would end the logs.
    package var linkDelayWarning: String? {
        guard attempts.contains(where: \.assumesLinkDelay) else { return nil }
        return
            "A producer commits so often that the cuts are exact only if the one-way delays to the source's "
            + "brokers differ by at most 10 ms."
    }

    /// Adds a snapshot of the source cluster's high watermarks to the history, and drops the old snapshots that are no
    /// longer needed. The mirror uses these snapshots to compute the offsets at which a failover would truncate the
    /// logs.
    ///
    /// - Parameter attempt: The new snapshot. All requests for its high watermarks must have completed.
    /// - Parameter topics: The topics that are being copied.
    package mutating func append(
        _ attempt: CutAttempt, topics: [MirroredTopic], progress: [TopicPartition: CopyProgress]
    ) {
        var attempt = attempt
        attempt.number = (attempts.last?.number ?? 0) + 1
        attempts.append(attempt)
        let ids = Set(topics.map(\.id))
        completions = completions.filter { ids.contains($0.key.topicID) }
        descriptions = descriptions.filter { attempt.sourcePartitions.contains($0.key) }
        let names = Set(topics.map(\.name) + [TopicSelection.offsetsTopic])
        let copies = progress.filter { names.contains($0.key.topic) }
        let firstPending = attempts.firstIndex { attempt in
            copies.contains { attempt.isPending(for: $0.key, $0.value) }
        }
        attempts.removeFirst(max(0, (firstPending ?? attempts.count - 1) - Self.startsMax))
        let fitting = Self.entriesMax / max(attempt.entryCount, 1)
        while attempts.count > max(min(fitting, Self.attemptsMax), Self.startsMax + 2) {
            // The history holds too many snapshots of the source's high watermarks. Remove the snapshot whose removal
            // leaves the smallest gap in time. Never remove the newest `startsMax` snapshots, because computing the
            // failover offsets can require several consecutive snapshots.
            let spans = (1..<attempts.count - Self.startsMax).map {
                (index: $0, span: attempts[$0 + 1].time - attempts[$0 - 1].time)
            }
            attempts.remove(at: spans.min { $0.span < $1.span }?.index ?? 0)
        }
    }

    /// Stores the transactional producers that DescribeProducers has returned for the source cluster's partitions.
    ///
    /// The history treats the result as more recent than its latest snapshot of the source's high watermarks. The
    /// caller must therefore add that snapshot with `append` before it sends the DescribeProducers requests.
    ///
    /// - Parameter requested: The partitions in the requests. If a requested partition is missing from `producers`, the
    ///   request for that partition has failed.
    package mutating func receive(
        producers: [TopicPartition: Set<ProducerID>], of requested: [TopicPartition], now: Instant
    ) {
        for partition in requested {
            var description = descriptions[partition] ?? Description()
            if let found = producers[partition] {
                description = Description(
                    producers: found, attemptNumber: attempts.last?.number ?? 0)
            } else if description.failingSince == nil {
                description.failingSince = now
            }
            descriptions[partition] = description
        }
    }

    /// Notes that `cut`, a set of offsets at which a failover would end the logs, is now stored in the cluster
    /// metadata.
    ///
    /// The method remembers from which high watermarks of the source cluster these offsets were computed. The mirror
    /// must never compute new offsets from older high watermarks.
    package mutating func recordStored(_ cut: MirrorCut) {
        completions.merge(cut.attempts) { $1 }
        // Discard the DescribeProducers results for the partitions in `cut.dataEnds`. The mirror has caught up with the
        // source cluster in these partitions, so the local logs now show which producers have written to them.
        for partition in cut.dataEnds.keys { descriptions[partition] = nil }
    }

    /// Records that `topics` stayed unchanged in the source cluster until `time`. The failover offsets that the mirror
    /// has already stored for these topics were therefore still current at `time`.
    package mutating func recordUnchanged(of topics: [MirroredTopic], until time: Timestamp) {
        let ids = Set(topics.map(\.id))
        for (key, completion) in completions where ids.contains(key.topicID) {
            completions[key] = Completion(
                number: completion.number, time: max(completion.time ?? time, time))
        }
    }

    /// Records that the request to store `cut` has failed. `cut` holds the offsets at which a failover would end the
    /// logs.
    ///
    /// The controller may have stored `cut` despite the failure, and the next offsets must not be older than the stored
    /// offsets. This method ensures that the mirror computes the next offsets from a newer snapshot of the source
    /// cluster's high watermarks (`CutAttempt`).
    package mutating func recordUnconfirmed(_ cut: MirrorCut) {
        for (key, completion) in cut.attempts {
            completions[key] = Completion(number: completion.number, time: completions[key]?.time)
        }
    }

    /// Returns the offset at which the oldest stored snapshot of a partition's consumer group offsets was taken.
    /// Returns nil if no snapshot of the partition is stored.
    ///
    /// The mirror no longer needs the transactions that ended below the returned offset, and can remove them from
    /// memory.
    ///
    /// - Parameter partition: A partition of the source cluster's `__consumer_offsets`.
    package func firstNeededOffset(of partition: TopicPartition) -> Offset? {
        attempts.lazy.compactMap { $0.snapshots[partition]?.position }.min()
    }
}

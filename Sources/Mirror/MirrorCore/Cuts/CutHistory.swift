internal import BackupCore
internal import InternalRecords
package import Metadata
package import Model

/// A history of the source cluster's high watermarks (decision 0501).
///
/// A failover truncates each mirrored log to a *failover offset*, which is chosen so that no transaction is split. The
/// mirror computes these offsets from this history (see `CutSelection`), and stores them in the cluster metadata.
///
/// The mirror periodically appends a snapshot of the high watermarks (`CutAttempt`). The history keeps a snapshot until
/// the mirror has copied the records below these high watermarks.
///
/// The history exists only in memory, so it starts empty when another broker begins to coordinate the mirror. The
/// failover offsets in the cluster metadata remain valid.
package struct CutHistory {
    /// Information about the latest computation of a partition's failover offset. A failover truncates the mirror's
    /// copy of the partition to that offset.
    struct Completion {
        /// The number of the high watermark snapshot that the mirror last used for this partition.
        ///
        /// The mirror regularly takes a numbered snapshot of the source cluster's high watermarks (`CutAttempt`). From
        /// a snapshot, it computes the offset at which a failover would truncate the log. The next computation must use
        /// a newer snapshot. An older snapshot could move that offset backward, and a failover would then lose more
        /// transactions.
        let number: Int
        /// The time up to which a failover would preserve the source partition's data, or nil if that time is unknown.
        /// A failover may lose records that were written to the source cluster after this time.
        let time: Timestamp?
    }

    /// The transactional producers of one source partition, according to DescribeProducers requests. The mirror sends
    /// these requests for partitions that it has not copied completely.
    struct Description {
        var producers: Set<ProducerID>?
        /// The sequence number of the mirror's latest high watermark snapshot (`CutAttempt.number`) at the time when
        /// `producers` was received. The number shows which snapshots are older than `producers`.
        var attemptNumber = 0
        /// The time of the first failed request since the last successful request.
        var failingSince: Instant?
    }

    /// The maximum number of snapshots (`CutAttempt`) that the mirror tries in one search.
    ///
    /// The mirror searches for offsets at which a failover can truncate the logs without splitting a transaction. Each
    /// try starts from a snapshot of the source cluster's high watermarks. The mirror tries the newest snapshot first,
    /// and stops at the first success.
    static let startsMax = 6
    /// Limits on the stored snapshots of the source cluster's offsets (`CutAttempt`). `attemptsMax` is the maximum
    /// number of snapshots. `entriesMax` is the maximum number of partition entries and consumer group offsets in all
    /// snapshots together.
    ///
    /// If a limit is exceeded, the history removes the snapshot whose two neighbors are closest in time. The newest
    /// snapshots are never removed (see `startsMax`).
    package static let attemptsMax = 300
    private static let entriesMax = 250_000

    /// The stored snapshots of the source cluster's high watermarks and group offsets, oldest first. From such a
    /// snapshot, the mirror tries to compute the offsets at which a failover can end the logs without splitting a
    /// transaction.
    private(set) var attempts: [CutAttempt] = []
    private(set) var completions: [PartitionKey: Completion] = [:]
    private(set) var descriptions: [TopicPartition: Description] = [:]

    package init() {}

    package var attemptCount: Int { attempts.count }

    /// A warning for the operator that a failover might keep only part of a transaction, or nil if no warning is
    /// needed.
    ///
    /// To keep transactions whole, the mirror must determine the order in which the source brokers executed its
    /// requests. For concurrent requests, the mirror assumes that the network delays to all brokers are nearly equal
    /// (see `PipelinedReadings`). The warning applies if any high watermarks in this history were read under that
    /// assumption.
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
            // `attempts` holds too many snapshots of the source cluster's high watermarks. Remove one snapshot, chosen
            // so that the removal leaves the smallest time gap.
            //
            // Always keep the newest `startsMax` snapshots. The mirror may need several consecutive snapshots to
            // compute where a failover can truncate the logs without splitting a transaction.
            let spans = (1..<attempts.count - Self.startsMax).map {
                (index: $0, span: attempts[$0 + 1].time - attempts[$0 - 1].time)
            }
            attempts.remove(at: spans.min { $0.span < $1.span }?.index ?? 0)
        }
    }

    /// Stores the transactional producers that DescribeProducers has returned for the source cluster's partitions.
    ///
    /// This method assumes that `producers` is more recent than the stored high watermarks of the source cluster. The
    /// caller must therefore store the high watermarks with `append` before it sends the DescribeProducers requests.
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

    /// Records that `cut` is now stored in the cluster metadata. `cut` holds the offsets at which a failover would
    /// truncate the mirrored logs.
    ///
    /// The mirror computed these offsets from a snapshot of the source cluster's high watermarks. This method records
    /// which snapshot was used, because later computations must never go back to an older snapshot.
    package mutating func recordStored(_ cut: MirrorCut) {
        completions.merge(cut.attempts) { $1 }
        // Discard the DescribeProducers results for the partitions in `cut.dataEnds`. The mirror needs such a result
        // only until it has caught up with the source partition, and it has now caught up with these partitions.
        for partition in cut.dataEnds.keys { descriptions[partition] = nil }
    }

    /// Records that `topics` have received no new records in the source cluster up to `time`.
    ///
    /// The mirror has computed earlier where a failover would truncate the logs of these topics. That result is still
    /// current, so this method only advances its timestamp to `time`.
    package mutating func recordUnchanged(of topics: [MirroredTopic], until time: Timestamp) {
        let ids = Set(topics.map(\.id))
        for (key, completion) in completions where ids.contains(key.topicID) {
            completions[key] = Completion(
                number: completion.number, time: max(completion.time ?? time, time))
        }
    }

    /// Records that the request to store `cut` in the cluster metadata has failed. `cut` contains the failover offsets,
    /// at which a failover would truncate the logs.
    ///
    /// Failover offsets must never decrease, and the controller may have stored `cut` despite the error. To be safe,
    /// the mirror computes the next failover offsets only from a newer snapshot of the source cluster's high
    /// watermarks.
    package mutating func recordUnconfirmed(_ cut: MirrorCut) {
        for (key, completion) in cut.attempts {
            completions[key] = Completion(number: completion.number, time: completions[key]?.time)
        }
    }

    /// Returns the lowest offset of a `__consumer_offsets` partition that the mirror still needs.
    ///
    /// The mirror keeps snapshots of the consumer group offsets. Each snapshot reflects the partition's log up to some
    /// offset. To bring a snapshot up to date, the mirror applies the transactions that ended after that offset. These
    /// transactions must therefore stay in memory.
    ///
    /// - Parameter partition: A partition of the source cluster.
    /// - Returns: The offset at which the oldest snapshot ends, or nil if `partition` has no snapshot.
    package func firstNeededOffset(of partition: TopicPartition) -> Offset? {
        attempts.lazy.compactMap { $0.snapshots[partition]?.position }.min()
    }
}

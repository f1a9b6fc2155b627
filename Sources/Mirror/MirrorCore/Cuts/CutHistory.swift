internal import BackupCore
internal import InternalRecords
package import Metadata
package import Model

/// The state machine that keeps a mirror's recent attempts to find a failover cut (decision 0501). Each `CutAttempt`
/// holds high watermarks of the source cluster, and is kept until the mirror has copied the partitions up to these
/// offsets.
///
/// The mirror's coordinator periodically appends an attempt, runs a `CutSelection`, and records the cut that it has
/// stored in the metadata. The history is not persistent. A new coordinator starts without attempts, and the stored
/// cuts remain valid.
package struct CutHistory {
    /// Records when a partition's failover offset was last computed. The failover offset is the offset at which a
    /// failover would end the partition's log.
    struct Completion {
        /// The sequence number of the last high watermark reading (`CutAttempt`) that was used to compute the
        /// partition's failover offset. A failover would end the log at that offset. The mirror computes the next
        /// failover offset only from later readings, so that no included transaction is excluded again.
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

    /// The maximum number of snapshots of the source cluster's offsets (`CutAttempt`) that the mirror examines in one
    /// search for failover offsets. The search goes from the newest usable snapshot to older snapshots. It stops as
    /// soon as it finds offsets that split no transaction.
    static let startsMax = 6
    /// The size limits of the history. `attemptsMax` limits the number of stored attempts (`CutAttempt`). An attempt
    /// holds the offsets that were read from the source cluster at one time. `entriesMax` limits the total number of
    /// partitions and group offsets in all attempts.
    ///
    /// If a limit is exceeded, the history drops the attempts that are closest in time to their neighbors. The failover
    /// offset of a lagging partition then advances less often. The limits never drop the newest attempts, which a
    /// search for failover offsets examines (see `startsMax`).
    package static let attemptsMax = 300
    private static let entriesMax = 250_000

    /// The stored attempts to find consistent offsets for a failover, oldest first.
    private(set) var attempts: [CutAttempt] = []
    private(set) var completions: [PartitionKey: Completion] = [:]
    private(set) var descriptions: [TopicPartition: Description] = [:]

    package init() {}

    package var attemptCount: Int { attempts.count }

    /// A warning for the operator, or nil. The warning says that recent failover offsets are transactionally consistent
    /// only if the network delays to the source cluster's brokers are nearly equal (see `PipelinedReadings`).
    package var linkDelayWarning: String? {
        guard attempts.contains(where: \.assumesLinkDelay) else { return nil }
        return
            "A producer commits so often that the cuts are exact only if the one-way delays to the source's "
            + "brokers differ by at most 10 ms."
    }

    /// Adds a `CutAttempt` to the history. A `CutAttempt` holds high watermarks of the source cluster, from which the
    /// mirror computes the offsets at which a failover would end the logs. The caller must have finished reading these
    /// high watermarks.
    ///
    /// The method also drops each old `CutAttempt` that no partition needs any more.
    ///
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
            // The history is too long, so remove the attempt whose two neighbors are closest to each other in time.
            // Never remove any of the newest `startsMax` attempts, because computing the failover offsets can require
            // the high watermarks of several consecutive attempts.
            let spans = (1..<attempts.count - Self.startsMax).map {
                (index: $0, span: attempts[$0 + 1].time - attempts[$0 - 1].time)
            }
            attempts.remove(at: spans.min { $0.span < $1.span }?.index ?? 0)
        }
    }

    /// Stores the transactional producers that DescribeProducers has returned for the source cluster's partitions. The
    /// caller must have sent the DescribeProducers requests after it added the newest `CutAttempt` to this history.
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

    /// Records that the failover offsets in `cut` have been stored in the cluster metadata.
    ///
    /// These offsets were computed from one reading of the source cluster's high watermarks. The mirror must not
    /// compute later failover offsets from an older reading.
    package mutating func recordStored(_ cut: MirrorCut) {
        completions.merge(cut.attempts) { $1 }
        // `cut.dataEnds` lists the partitions that the mirror has copied up to the newest high watermarks. Discard
        // their DescribeProducers results, because the local logs now show which producers have written to these
        // partitions.
        for partition in cut.dataEnds.keys { descriptions[partition] = nil }
    }

    /// Records that the source cluster's partitions of `topics` did not change until `time`. For these topics, the
    /// stored offsets at which a failover would truncate the logs were therefore still up to date at `time`.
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
    /// The controller may have stored `cut` despite the failure. The mirror therefore must not compute its next
    /// failover offsets from data that is older than `cut`.
    package mutating func recordUnconfirmed(_ cut: MirrorCut) {
        for (key, completion) in cut.attempts {
            completions[key] = Completion(number: completion.number, time: completions[key]?.time)
        }
    }

    /// Returns the offset in a partition of `__consumer_offsets` below which the mirror can forget completed
    /// transactions. The result is the lowest position in the partition that any stored `CutAttempt` uses to compute
    /// failover offsets. Returns nil if no stored attempt uses the partition.
    package func firstNeededOffset(of partition: TopicPartition) -> Offset? {
        attempts.lazy.compactMap { $0.snapshots[partition]?.position }.min()
    }
}

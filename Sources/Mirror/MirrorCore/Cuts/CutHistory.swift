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
    /// The sequence number and the time of the `CutAttempt` that determined the offset at which a failover would
    /// currently truncate a partition.
    struct Completion {
        /// The sequence number of the last `CutAttempt` that was used to compute the partition's failover offset (the
        /// offset at which a failover would end the log). The next failover offset is computed only from later
        /// attempts, so that it keeps every transaction that the current failover offset keeps.
        let number: Int
        /// The latest time at which the partition's failover offset is known to have been up to date, or nil if that
        /// time is unknown. The failover offset is the offset at which a failover would end the log.
        let time: Timestamp?
    }

    /// The result of the DescribeProducers requests for one source partition that the mirror has not copied completely.
    /// The result lists the partition's transactional producers.
    struct Description {
        var producers: Set<ProducerID>?
        /// The number of the mirror's latest attempt to find failover offsets (`CutAttempt.number`) at the time when
        /// the DescribeProducers result in `producers` was read.
        var attemptNumber = 0
        /// The time of the first failed request since the last successful request.
        var failingSince: Instant?
    }

    /// The maximum number of `CutAttempt` values that one search for failover offsets examines. Each `CutAttempt` holds
    /// the offsets that were read from the source cluster at one time. The search starts with the newest usable value,
    /// and continues with older values only until it finds offsets that split no transaction.
    static let startsMax = 6
    /// The size limits of the history. `attemptsMax` limits the number of stored `CutAttempt` values, each of which
    /// holds the offsets that were read from the source cluster at one time. `entriesMax` limits the total number of
    /// partitions and group offsets in these values.
    ///
    /// If a limit is exceeded, the history drops the values that are closest in time to their neighbors. The failover
    /// offset of a lagging partition then advances less often. The limits never reduce the history below `startsMax +
    /// 2` values.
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

    /// Adds `attempt` to the history, and drops the old attempts that no partition needs any more. An attempt holds the
    /// source cluster's high watermarks from which the mirror tries to compute the log end offsets for a failover. The
    /// caller must have finished reading these high watermarks.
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
            // Drop the `CutAttempt` that is closest in time to its neighbors, but keep the newest `startsMax` attempts.
            // These attempts must stay together, because computing the failover offsets can require the high watermarks
            // of several consecutive attempts.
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

    /// Records that the failover offsets in `cut` have been stored in the cluster metadata. From now on, the mirror
    /// must not compute failover offsets from high watermarks that are older than those used for `cut`.
    package mutating func recordStored(_ cut: MirrorCut) {
        completions.merge(cut.attempts) { $1 }
        // Discard the DescribeProducers results of the partitions in `cut.dataEnds`. The mirror has copied these
        // partitions up to the newest high watermarks, so it can now find their producers in the local logs.
        for partition in cut.dataEnds.keys { descriptions[partition] = nil }
    }

    /// Records that the source cluster's partitions of `topics` did not change until `time`. The stored failover
    /// offsets of these topics were therefore still up to date at that time.
    package mutating func recordUnchanged(of topics: [MirroredTopic], until time: Timestamp) {
        let ids = Set(topics.map(\.id))
        for (key, completion) in completions where ids.contains(key.topicID) {
            completions[key] = Completion(
                number: completion.number, time: max(completion.time ?? time, time))
        }
    }

    /// Records that the request to store the failover offsets `cut` has failed. The controller may have stored these
    /// offsets despite the failure. Future failover offsets must therefore not be based on high watermarks that were
    /// read before the high watermarks of `cut`.
    package mutating func recordUnconfirmed(_ cut: MirrorCut) {
        for (key, completion) in cut.attempts {
            completions[key] = Completion(number: completion.number, time: completions[key]?.time)
        }
    }

    /// Returns the offset in a partition of `__consumer_offsets` below which the mirror can forget completed
    /// transactions. No stored attempt to compute failover offsets (`CutAttempt`) needs a transaction that ended below
    /// this offset. Returns nil if no stored attempt uses the partition.
    package func firstNeededOffset(of partition: TopicPartition) -> Offset? {
        attempts.lazy.compactMap { $0.snapshots[partition]?.position }.min()
    }
}

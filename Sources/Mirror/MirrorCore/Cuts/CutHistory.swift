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
    /// Information about the latest computation of a partition's failover offset. A failover truncates the mirror's
    /// copy of the partition to that offset.
    struct Completion {
        /// The sequence number of the `CutAttempt` that produced this partition's current failover offset. A
        /// `CutAttempt` is one reading of the source cluster's high watermarks. The failover offset is the offset to
        /// which a failover would truncate the log.
        ///
        /// The mirror computes the next failover offset only from newer attempts. An older attempt could lower the
        /// offset, so that a failover would lose a transaction that it currently keeps.
        let number: Int
        /// The time up to which a failover would preserve the source partition's data, or nil if that time is unknown.
        /// A failover may lose records that were written to the source cluster after this time.
        let time: Timestamp?
    }

    /// The transactional producers of one source partition, according to DescribeProducers requests. The mirror sends
    /// these requests for partitions that it has not copied completely.
    struct Description {
        var producers: Set<ProducerID>?
        /// Indicates how recent `producers` is. The mirror numbers its snapshots of the source cluster's high
        /// watermarks (`CutAttempt.number`). This value is the number of the last snapshot that the mirror took before
        /// it received `producers`.
        var attemptNumber = 0
        /// The time of the first failed request since the last successful request.
        var failingSince: Instant?
    }

    /// The maximum number of snapshots that the mirror tries when it searches for offsets at which a failover would
    /// split no transaction. A snapshot (`CutAttempt`) holds the source cluster's high watermarks. The search starts
    /// with the newest snapshot, and stops at the first success.
    static let startsMax = 6
    /// Limits on the stored snapshots of the source cluster's offsets (`CutAttempt`). `attemptsMax` is the maximum
    /// number of snapshots. `entriesMax` is the maximum number of partition entries and consumer group offsets in all
    /// snapshots together.
    ///
    /// If a limit is exceeded, the history removes the snapshot whose two neighbors are closest in time. The newest
    /// snapshots are never removed (see `startsMax`).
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
    /// To find failover offsets that split no transaction, the mirror must know the order in which the source brokers
    /// executed its requests. If the requests overlap in time, the mirror infers that order by assuming nearly equal
    /// network delays to all brokers (see `PipelinedReadings`). The warning is present if any of the stored `attempts`
    /// relies on this assumption.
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
            // `attempts` holds too many snapshots of the source cluster's high watermarks. Remove the snapshot whose
            // two neighbors are closest in time. Always keep the newest `startsMax` snapshots, because the mirror can
            // need several consecutive snapshots to find offsets at which a failover splits no transaction.
            let spans = (1..<attempts.count - Self.startsMax).map {
                (index: $0, span: attempts[$0 + 1].time - attempts[$0 - 1].time)
            }
            attempts.remove(at: spans.min { $0.span < $1.span }?.index ?? 0)
        }
    }

    /// Stores the transactional producers that DescribeProducers has returned for the source cluster's partitions.
    ///
    /// The caller must first add a snapshot of the source's high watermarks with `append`, then send the
    /// DescribeProducers requests, and then call this method. The order matters because this method records `producers`
    /// as being newer than the last added snapshot.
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
        // The mirror uses DescribeProducers to find the transactional producers of a source partition that it has not
        // copied completely. The mirror has now caught up in the partitions of `cut.dataEnds`, so discard their
        // DescribeProducers results.
        for partition in cut.dataEnds.keys { descriptions[partition] = nil }
    }

    /// Records that `topics` did not change in the source cluster until `time`.
    ///
    /// The mirror has already stored the offsets at which a failover would end the logs of these topics. No records
    /// have been added since, so this method marks the stored offsets as up to date as of `time`.
    package mutating func recordUnchanged(of topics: [MirroredTopic], until time: Timestamp) {
        let ids = Set(topics.map(\.id))
        for (key, completion) in completions where ids.contains(key.topicID) {
            completions[key] = Completion(
                number: completion.number, time: max(completion.time ?? time, time))
        }
    }

    /// Records that the request to store `cut` has failed. `cut` contains the offsets at which a failover would
    /// truncate the logs.
    ///
    /// The controller may have stored `cut` despite the failure, and stored offsets must never move backwards. This
    /// method therefore makes the mirror compute the next offsets only from source high watermarks that are newer than
    /// the high watermarks used for `cut`.
    package mutating func recordUnconfirmed(_ cut: MirrorCut) {
        for (key, completion) in cut.attempts {
            completions[key] = Completion(number: completion.number, time: completions[key]?.time)
        }
    }

    /// Returns the position of the oldest stored snapshot of `partition`, or nil if the partition has no snapshot.
    ///
    /// A snapshot contains the consumer group offsets that the mirror has read up to some position. The mirror may
    /// later apply newer transactions to the snapshot, so it must remember the transactions that end after that
    /// position.
    ///
    /// - Parameter partition: A partition of the source cluster. Only partitions of `__consumer_offsets` have
    ///   snapshots.
    package func firstNeededOffset(of partition: TopicPartition) -> Offset? {
        attempts.lazy.compactMap { $0.snapshots[partition]?.position }.min()
    }
}

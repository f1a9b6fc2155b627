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
    /// The sequence number and the time of the `CutAttempt` from which a partition's newest failover cut was computed.
    struct Completion {
        /// The sequence number of the last `CutAttempt` whose high watermarks were used for the partition's newest
        /// failover cut. The next cut is computed only from later attempts, so that the next cut includes every
        /// transaction that the newest cut includes.
        let number: Int
        /// The time of the partition's failover cut, or nil if the history does not know that time.
        let time: Timestamp?
    }

    /// The transactional producers of a source partition that has not been copied completely, according to
    /// DescribeProducers requests.
    struct Description {
        var producers: Set<ProducerID>?
        /// The sequence number of the newest `CutAttempt` at the time when `producers` was read.
        var attemptNumber = 0
        /// The time of the first failed request since the last successful request.
        var failingSince: Instant?
    }

    /// The maximum number of `CutAttempt` values that one search for a failover cut tries for a set of partitions. The
    /// search starts with the newest usable attempt, and tries older attempts only if the newer attempts yield no cut.
    static let startsMax = 6
    /// `attemptsMax` limits the number of stored attempts to find a failover cut. `entriesMax` limits the total number
    /// of partitions and group offsets in these attempts. If a limit is exceeded, the history drops the attempts that
    /// are closest in time to their neighbors. A lagging partition then gets new cuts less often. The limits never
    /// reduce the history below `startsMax + 2` attempts.
    package static let attemptsMax = 300
    private static let entriesMax = 250_000

    /// The stored attempts to find a failover cut, oldest first.
    private(set) var attempts: [CutAttempt] = []
    private(set) var completions: [PartitionKey: Completion] = [:]
    private(set) var descriptions: [TopicPartition: Description] = [:]

    package init() {}

    package var attemptCount: Int { attempts.count }

    /// A warning for the operator if a recent failover cut may rely on an assumption about the network delay to the
    /// source cluster's brokers (see `PipelinedReadings`). Otherwise the value is nil.
    package var linkDelayWarning: String? {
        guard attempts.contains(where: \.assumesLinkDelay) else { return nil }
        return
            "A producer commits so often that the cuts are exact only if the one-way delays to the source's "
            + "brokers differ by at most 10 ms."
    }

    /// Appends an attempt to find a failover cut, after all its high watermarks have been read. Drops the old attempts
    /// that no partition still needs.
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
            // Never drop the newest `startsMax` attempts. If the high watermarks of one attempt are not enough to
            // compute a failover cut, the computation also needs the attempts that followed shortly afterwards.
            let spans = (1..<attempts.count - Self.startsMax).map {
                (index: $0, span: attempts[$0 + 1].time - attempts[$0 - 1].time)
            }
            attempts.remove(at: spans.min { $0.span < $1.span }?.index ?? 0)
        }
    }

    /// Stores the transactional producers that DescribeProducers has returned for the source cluster's partitions. The
    /// requests must have been sent after the newest `CutAttempt` was appended.
    ///
    /// - Parameter requested: The partitions that were requested. A partition without a result could not be read.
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

    /// Records that `cut` has been stored in the cluster metadata, so that no later failover cut is computed from older
    /// high watermarks.
    package mutating func recordStored(_ cut: MirrorCut) {
        completions.merge(cut.attempts) { $1 }
        // These partitions have been copied up to the newest high watermarks, so their local logs show all their
        // producers. The DescribeProducers results are no longer needed.
        for partition in cut.dataEnds.keys { descriptions[partition] = nil }
    }

    /// Records that the stored failover cuts of `topics` are still current at `time`, because the source cluster's
    /// partitions had not changed until then.
    package mutating func recordUnchanged(of topics: [MirroredTopic], until time: Timestamp) {
        let ids = Set(topics.map(\.id))
        for (key, completion) in completions where ids.contains(key.topicID) {
            completions[key] = Completion(
                number: completion.number, time: max(completion.time ?? time, time))
        }
    }

    /// Records that the request to store `cut` has failed. The controller may still have applied that request, so no
    /// later failover cut may be computed from older high watermarks.
    package mutating func recordUnconfirmed(_ cut: MirrorCut) {
        for (key, completion) in cut.attempts {
            completions[key] = Completion(number: completion.number, time: completions[key]?.time)
        }
    }

    /// Returns the lowest offset in a partition of `__consumer_offsets` from which a stored `CutAttempt` needs the
    /// transactions. The transactions that ended below this offset can be forgotten.
    package func firstNeededOffset(of partition: TopicPartition) -> Offset? {
        attempts.lazy.compactMap { $0.snapshots[partition]?.position }.min()
    }
}

internal import BackupCore
internal import InternalRecords
package import Metadata
package import Model

/// The state machine that keeps a mirror's attempts to find a cut until the copies reach them (decision 0501).
///
/// In each round, the coordinator appends an attempt, runs a `CutSelection`, and reports the cut that it has stored.
/// The history is not persistent. A new coordinator starts without attempts, and the stored cuts remain valid.
package struct CutHistory {
    /// The attempt that a partition has completed.
    struct Completion {
        /// The number of the last attempt whose high watermarks the cut has used. The next cut starts after that
        /// attempt, so that the next cut includes every transaction of this cut.
        let number: Int
        /// The time of the partition's cut, or nil if the history does not know that time.
        let time: Timestamp?
    }

    /// The result of the DescribeProducers requests for a partition whose copy is behind the source.
    struct Description {
        var producers: Set<ProducerID>?
        /// The number of the newest attempt when `producers` was read.
        var attemptNumber = 0
        /// The time of the first failed request since the last successful request.
        var failingSince: Instant?
    }

    /// The maximum number of attempts that the search tries as the start of one group's cut. The search tries an older
    /// attempt if the newer attempts do not determine a cut.
    static let startsMax = 6
    /// The limits of the history. Beyond these limits, the history drops the attempts that are closest in time to their
    /// neighbors, so the cuts of a lagging copy become less frequent. The history always keeps `startsMax + 2`
    /// attempts.
    package static let attemptsMax = 300
    private static let entriesMax = 250_000

    /// The attempts in ascending order.
    private(set) var attempts: [CutAttempt] = []
    private(set) var completions: [PartitionKey: Completion] = [:]
    private(set) var descriptions: [TopicPartition: Description] = [:]

    package init() {}

    package var attemptCount: Int { attempts.count }

    /// A warning if a recent attempt depends on the assumption of `OverlappingSweeps` about the link's delay, or nil.
    package var linkDelayWarning: String? {
        guard attempts.contains(where: \.assumesLinkDelay) else { return nil }
        return
            "A producer commits so often that the cuts are exact only if the one-way delays to the source's "
            + "brokers differ by at most 10 ms."
    }

    /// Appends an attempt that has all its readings of the high watermarks, and drops the attempts that no copy still
    /// has to reach.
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
            // The newest attempts stay, because an undecided attempt needs the readings that closely follow it.
            let spans = (1..<attempts.count - Self.startsMax).map {
                (index: $0, span: attempts[$0 + 1].time - attempts[$0 - 1].time)
            }
            attempts.remove(at: spans.min { $0.span < $1.span }?.index ?? 0)
        }
    }

    /// Receives the transactional producers of the source's partitions, which were read after the newest attempt.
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

    /// Records that the metadata has `cut`, so that no partition returns to an earlier attempt.
    package mutating func recordStored(_ cut: MirrorCut) {
        completions.merge(cut.attempts) { $1 }
        // The copy of a partition that has completed the newest attempt knows all of the partition's producers.
        for partition in cut.dataEnds.keys { descriptions[partition] = nil }
    }

    /// Records that the stored cuts of all partitions were still current at `time`.
    package mutating func recordUnchanged(of topics: [MirroredTopic], until time: Timestamp) {
        let ids = Set(topics.map(\.id))
        for (key, completion) in completions where ids.contains(key.topicID) {
            completions[key] = Completion(
                number: completion.number, time: max(completion.time ?? time, time))
        }
    }

    /// Records that the request to store `cut` has failed. The controller may still have applied that request.
    package mutating func recordUnconfirmed(_ cut: MirrorCut) {
        for (key, completion) in cut.attempts {
            completions[key] = Completion(number: completion.number, time: completions[key]?.time)
        }
    }

    /// Returns the offset below which no attempt needs the finished transactions in a partition of
    /// `__consumer_offsets`.
    package func firstNeededOffset(of partition: TopicPartition) -> Offset? {
        attempts.lazy.compactMap { $0.snapshots[partition]?.position }.min()
    }
}

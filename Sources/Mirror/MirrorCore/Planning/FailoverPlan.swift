internal import BackupCore
package import InternalRecords
package import Metadata
package import Model

/// The offsets at which a `--stop` command ends its topics, and the description of that failover (decision 0501).
///
/// A topic without transactions ends at the end of its copy. A topic with transactions ends at its failover cut, which
/// splits no transaction, unless the operator chooses to keep all copied records.
package struct FailoverPlan {
    /// A failover may remove copied records from the logs. If these records were written over a longer period than this
    /// limit, removing them requires the option `--exact`.
    static let discardedPeriodMax = Duration.seconds(5)
    /// The maximum number of topics in the failover's summary, and the maximum number of partitions that the summary
    /// lists for one producer.
    private static let linesMax = 20

    /// The selected topics. The state of each topic has the offsets at which the failover will end the topic's logs.
    package private(set) var topics: [MirroredTopic] = []
    /// A partition whose leader has not reported its progress, or nil if all leaders have reported. Such a partition
    /// can keep only the records up to its stored failover cut.
    package private(set) var unreportedPartition: TopicPartition?
    /// The topics that are known or assumed to lack records of the source cluster. Either a leader has seen a source
    /// offset beyond its log, or the initial copy has begun and is not known to have caught up.
    private(set) var laggingTopics: Set<TopicID> = []
    /// A warning for each topic that has been copied only up to a time before the mirror read another topic's group
    /// offsets. An application that consumes the other topic and writes to this topic can lose its latest output in the
    /// failover.
    private var olderCopies: [String] = []
    private let choice: FailoverChoice
    /// For each topic with transactions, the number of copied offsets beyond the failover cut. `period` is the time
    /// span in which these records were written, if that time span is known.
    private var offsetsBeyondCut: [(topic: Identifier, count: Int64, period: Duration?)] = []
    /// For each producer ID, one line of text for each partition in which the producer has records beyond the failover
    /// cut.
    private var transactionsBeyondCut: [Int64: [String]] = [:]

    /// Plans the failover of the `selected` topics.
    ///
    /// - Parameter progress: The leaders' reports, including their transactions and timestamp spans.
    package init(
        of selected: [MirroredTopic], by planner: MirrorPlanner, choice: FailoverChoice,
        progress: MirrorProgress, localTime: Timestamp
    ) {
        self.choice = choice
        let clock = progress.coordinatorClock(of: planner.mirror, localTime: localTime)
        func time(ofCut state: MirroredTopicState) -> Timestamp? {
            guard state.hasCut else { return nil }
            return state.isInCut ? clock.cutTime : Timestamp(state.cutTimeMs)
        }
        // The topics that have group offsets, with the times at which these offsets were read.
        let inputs = planner.mirror.topics.compactMap { topic -> (Identifier, Timestamp)? in
            let hasGroups = !planner.image.mirroredGroupOffsets(of: topic.id).groups.isEmpty
            return hasGroups ? time(ofCut: topic.state).map { (topic.name, $0) } : nil
        }
        for var topic in selected {
            let state = topic.state
            // Plan no new end offsets for a topic that has already failed over, or whose failback has not truncated the
            // log yet. Before that truncation, the log's records differ from those of the source cluster.
            if !state.phase.isDetached, state.phase != .logTruncation,
                !state.partitions.contains(where: \.keepsOwnRecords)
            {
                let cutTime = time(ofCut: state)
                plan(&topic, progress, cutTime: cutTime, now: clock.now)
                if let cutTime {
                    let copyTime = max(
                        cutTime, Self.copyTime(of: topic, progress, now: clock.now) ?? .none)
                    compare(output: topic.name, copiedUntil: copyTime, with: inputs)
                }
            }
            topics.append(topic)
        }
    }

    private mutating func plan(
        _ topic: inout MirroredTopic, _ progress: MirrorProgress, cutTime: Timestamp?,
        now: Timestamp
    ) {
        let reports = topic.state.partitions.indices.compactMap { progress[topic.id, $0] }
        if let missing = topic.partitionNames.first(where: {
            progress[topic.id, Int($0.partition)] == nil
        }) {
            unreportedPartition = unreportedPartition ?? missing
        }
        // A leader lacks the source cluster's end offset (`sourceEndOffset` is negative) if the topic is paused or has
        // failed, or if the source has been unreachable since the leader's election. In that case, assume that an
        // initial copy that has begun is lagging.
        let isFirstCopy =
            topic.state.isInFirstCopy
            && topic.state.partitions.allSatisfy { $0.sharedEndOffset == 0 }
        if reports.contains(where: {
            $0.sourceEndOffset > $0.logEndOffset
                || isFirstCopy && $0.sourceEndOffset < 0 && $0.logEndOffset > 0
        }) {
            laggingTopics.insert(topic.id)
        }
        if topic.state.hasTransactions || reports.contains(where: { !$0.producers.isEmpty }) {
            recordExcess(of: topic, reports, cutTime: cutTime, now: now)
            guard choice == .keepCopied else { return }
        } else if topic.name.isRepartitionTopic {
            // End a repartition topic at its failover cut. Kafka Streams writes the later records again, starting from
            // the group offsets of the cut. The mirror may also have skipped records beyond the cut, because Kafka
            // Streams deletes the records that it has processed.
            return
        }
        for report in reports {
            var cut = topic.state.partitions[Int(report.index)]
            // With `--keep-copied`, end at the log end offset, because the producer state in the leader's report covers
            // the log up to that offset. Otherwise, end at the high watermark, which is safer because every replica
            // that can become the leader has reached it.
            let end = choice == .keepCopied ? report.logEndOffset : report.highWatermark
            guard end > cut.endOffset else { continue }
            // The failover commits the open transactions of `committedProducerIDs`. If such a transaction already ends
            // in the records that are kept beyond the failover cut, remove its producer from that list. The failover
            // must abort the producer's next transaction instead of committing it.
            let stillOpen = report.producers.filter {
                (0..<cut.endOffset).contains($0.openTransactionOffset)
            }
            cut.committedProducerIDs.removeAll { id in !stillOpen.contains { $0.producerID == id } }
            cut.endOffset = end
            topic.state.partitions[Int(report.index)] = cut
            topic.state.maxProducerID = max(topic.state.maxProducerID, report.maxProducerID)
        }
        if let cutTime, let copyTime = Self.copyTime(of: topic, progress, now: now) {
            (topic.state.cutTimeMs, topic.state.isInCut) = (max(cutTime, copyTime).rawValue, false)
        }
    }

    /// Returns the time up to which a topic's copy has all records of the source cluster, or nil if a leader has not
    /// measured its lag.
    private static func copyTime(
        of topic: MirroredTopic, _ progress: MirrorProgress, now: Timestamp
    ) -> Timestamp? {
        guard let reports = progress.all(of: topic.id, count: topic.state.partitions.count),
            reports.allSatisfy(\.isLagMeasured), let lag = reports.map(\.lagMs).max()
        else { return nil }
        return Timestamp(now.rawValue - lag)
    }

    /// Adds a warning if `topic` has been copied only up to a time before the mirror read the group offsets of a topic
    /// in `inputs`. An application may consume that input topic and write to `topic`, so a failover could lose its
    /// latest output. The mirror cannot detect such a dependency unless the application uses transactions.
    private mutating func compare(
        output topic: Identifier, copiedUntil copyTime: Timestamp,
        with inputs: [(name: Identifier, time: Timestamp)]
    ) {
        guard let input = inputs.first(where: { $0.name != topic && $0.time > copyTime }) else {
            return
        }
        olderCopies.append(
            "The copy of topic \(topic) is older than the group offsets of topic \(input.name). If an application "
                + "reads \(input.name) and writes \(topic), move its group back, or its latest output stays missing."
        )
    }

    /// Records how many offsets, and which transactions, a failover with `--exact` would remove from a topic with
    /// transactions.
    private mutating func recordExcess(
        of topic: MirroredTopic, _ reports: [ClusterMirrorReport.Partition], cutTime: Timestamp?,
        now: Timestamp
    ) {
        var (count, periods): (Int64, [Duration?]) = (0, [])
        for report in reports {
            let cut = topic.state.partitions[Int(report.index)]
            for producer in report.producers {
                let isOpen = producer.openTransactionOffset >= 0
                guard report.logEndOffset > cut.stableOffset,
                    isOpen || !(0..<cut.stableOffset).contains(producer.lastOffset)
                else { continue }
                let aborted =
                    isOpen ? " (aborted from offset \(producer.openTransactionOffset))" : ""
                transactionsBeyondCut[producer.producerID, default: []].append(
                    "\(topic.name)-\(report.index) from offset \(cut.stableOffset)\(aborted)")
            }
            guard report.logEndOffset > cut.endOffset else { continue }
            count += report.logEndOffset - cut.endOffset
            // Compute the period in which the records beyond the failover cut were written. Use the records' timestamps
            // only if the lag is unknown, because these timestamps can be event times.
            if let cutTime, report.isLagMeasured {
                periods.append(max(now - cutTime - .milliseconds(report.lagMs), .zero))
            } else {
                periods.append(
                    report.timestampSpanMs < 0 ? nil : .milliseconds(report.timestampSpanMs))
            }
        }
        guard count > 0 else { return }
        let period = periods.contains(nil) ? nil : periods.compactMap { $0 }.max()
        offsetsBeyondCut.append((topic.name, count, period))
    }

    // MARK: Descriptions

    /// The warnings about applications without transactions, whose group offsets can be ahead of their output.
    package var warnings: [String] { Self.limited(olderCopies) }

    /// The reason why the failover needs the operator's choice, with both choices, or nil if the failover may proceed.
    package var rejection: String? {
        guard choice == .automatic else { return nil }
        let cause: String
        if offsetsBeyondCut.contains(where: {
            $0.period.map { $0 > Self.discardedPeriodMax } ?? true
        }) {
            cause =
                "An exact failover would set aside more than \(Self.seconds(Self.discardedPeriodMax)) of "
                + "copied records."
        } else if let partition = unreportedPartition {
            cause =
                "Partition \(partition) has no leader that responds, so a failover would set aside an "
                + "unknown number of its copied records."
        } else {
            return nil
        }
        return """
            \(cause) Repeat the command with one of these flags:
              --exact        End the topics with transactions at their cuts, and set aside the later records.
              --keep-copied  Keep all copied records, and abort the open transactions. Transactions after the cut \
            can be partial, and an application processes their input again.
            """
    }

    /// The lines of text that describe the failover to the operator. The lines list the records that the failover moves
    /// out of the logs (sets aside). With `--keep-copied`, they list the transactions that can be incomplete instead.
    package var summary: [String] {
        let unreported = unreportedPartition.map {
            "Partition \($0) has no leader that responds. Even with --keep-copied, every such partition ends at "
                + "its cut, and the failover sets aside its later records. To keep these records, first start "
                + "the partition's replicas."
        }
        guard choice == .keepCopied else {
            let lines = offsetsBeyondCut.map { topic, count, period in
                "An exact failover sets aside \(count) offset(s) of topic \(topic), which were written "
                    + "within \(period.map(Self.seconds) ?? "an unknown period") after its cut."
            }
            let hint =
                "martlet set-aside can list and export the records that a failover has set aside."
            return lines.isEmpty
                ? [unreported ?? "The failover sets aside no transaction."]
                : Self.limited(lines) + [unreported, hint].compactMap { $0 }
        }
        let lines = transactionsBeyondCut.sorted { $0.key < $1.key }.map { producer, logs in
            "The transactions of producer \(producer) can be partial in "
                + "\(Self.limited(logs).joined(separator: ", "))."
        }
        if let unreported { return lines + [unreported] }
        return lines.isEmpty ? ["No transaction lies beyond the cut."] : lines
    }

    private static func limited(_ lines: [String]) -> [String] {
        lines.prefix(linesMax)
            + (lines.count > linesMax ? ["and \(lines.count - linesMax) more"] : [])
    }

    private static func seconds(_ duration: Duration) -> String {
        "\((duration.inMilliseconds + 999) / 1_000) s"
    }
}

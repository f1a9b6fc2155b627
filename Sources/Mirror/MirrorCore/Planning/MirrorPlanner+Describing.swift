package import InternalRecords
internal import Metadata
package import Model
internal import TextFormats

extension MirrorPlanner {
    /// The time after which a mirror's lack of progress is reported as a problem.
    ///
    /// The problem is reported if the latest cut is older than both this value and three times
    /// `mirror.cut.interval.ms`.
    private static let cutAgeMax = Duration.seconds(10)
    /// The maximum number of problems that the description of a mirror lists. The same limit applies separately to
    /// warnings.
    private static let messagesMax = 50

    /// True if all of the mirror's topics have failed over, and the mirror is not configured to include any new topics.
    package var isFinished: Bool {
        mirror.definition.includedTopics.isEmpty
            && mirror.topics.allSatisfy { $0.state.phase == .stopped }
    }

    /// Returns the description of the mirror. The description omits all config properties except `bootstrap.servers`.
    ///
    /// - Parameters:
    ///   - localTime: The current time on this node. It is used only if the mirror's coordinator has not reported its
    ///     own time. The coordinator's clock is preferred, because the mirror's stored timestamps come from that clock.
    ///   - listsFailures: False to omit the failed topics from the mirror's list of problems. The description of each
    ///     topic still includes its failure.
    package func describe(
        _ progress: MirrorProgress, localTime: Timestamp, listsFailures: Bool = true
    )
        -> ClusterMirrorResult.Mirror
    {
        let definition = mirror.definition
        let (now, cutTime) = progress.coordinatorClock(of: mirror, localTime: localTime)
        var result = ClusterMirrorResult.Mirror(
            name: mirror.name, sourceClusterID: definition.sourceClusterID,
            bootstrapServers: definition.allProperties["bootstrap.servers"] ?? "",
            includedTopics: definition.includedTopics, excludedTopics: definition.excludedTopics,
            coordinatorID: (image.coordinator(ofMirror: mirror.name) ?? .none).rawValue,
            appliedRevision: progress.reports.map(\.revision).min() ?? -1,
            isExactlyOnce: mirror.hasExactOffsets,
            topics: mirror.topics.map {
                describe($0, progress, cutTime: $0.state.isInCut ? cutTime : nil, now: now)
            })
        var problems = progress.reports.flatMap(\.problems)
        var warnings = progress.reports.flatMap(\.warnings)
        if let time = cutTime, mirror.topics.contains(where: \.state.isInCut) {
            result.cutAgeMs = Self.age(of: time, at: now)
            if isOverdue(time, at: now) {
                problems.append(
                    "The newest cut is \(result.cutAgeMs / 1_000) seconds old. read_committed "
                        + "consumers do not see the later records, and an exact failover loses the "
                        + "later transactions.")
            }
        }
        if mirror.cutTime != nil, !mirror.hasExactOffsets {
            warnings.append(
                "The mirror cannot read __consumer_offsets, so group offsets can be older than the cut, "
                    + "and a failover is at-least-once. Grant READ on that topic in the source.")
        }
        let gaps = consistencyWarnings
        warnings += gaps
        problems += protectionProblems + topicsToUnfence.prefix(1).map(Self.problem(ofFenced:))
        if !gaps.isEmpty || !protectionProblems.isEmpty { result.isExactlyOnce = false }
        for (topic, described) in zip(mirror.topics, result.topics) {
            if listsFailures || topic.state.phase != .failed {
                problems += self.problems(of: topic, described, now: now)
            }
        }
        (result.problems, result.warnings) = (Self.condensed(problems), Self.condensed(warnings))
        return result
    }

    /// Warnings about inconsistencies that a failover could cause. A failover could keep only part of a transaction. It
    /// could also lose an application's output records although the committed offsets show the input as processed.
    private var consistencyWarnings: [String] {
        let active = mirror.topics.filter { !$0.state.phase.isDetached }
        let chained = active.compactMap { topic in
            topic.state.upstreamClusterIDs.first.map {
                Self.warning(about: topic, mirroredFrom: $0)
            }
        }
        return [omission(among: active), olderCut(among: active)].compactMap { $0 } + chained
            + uncertainties(of: active)
    }

    /// A problem for each topic that the mirror's patterns select but that the mirror does not copy.
    private var protectionProblems: [String] {
        unprotectedTopics.map {
            "Topic \($0) is selected but not protected, so a failover would lack its records."
        } + leftoverTopics.map(Self.problem(ofLeftover:))
    }

    private static func problem(ofFenced topic: MirroredTopic) -> String {
        "Neither cluster may accept writes to topic \(topic.name), because its switch was cancelled, and the "
            + "mirror has not restored max.message.bytes and compression.type in the source yet."
    }

    private func isOverdue(_ cutTime: Timestamp, at now: Timestamp) -> Bool {
        now - cutTime > max(Self.cutAgeMax, settings.cutInterval * 3)
    }

    private func problems(
        of topic: MirroredTopic, _ described: ClusterMirrorResult.Topic, now: Timestamp
    ) -> [String] {
        switch topic.state.phase {
        case .failed:
            return [
                "Topic \(topic.name) has failed, and keeps its records. \(topic.state.failure) Fail "
                    + "over with --stop, try again with --resume, or delete the topic in this cluster "
                    + "to copy it again."
            ]
        case .stopped, .paused: return []
        case .logAlignment, .logTruncation, .mirroring, .switching, .stopping:
            if let partition = described.partitions.first(where: { !$0.problem.isEmpty }) {
                return ["Partition \(topic.name)-\(partition.index): \(partition.problem)"]
            }
            // Report a problem if this topic has fallen too far behind the other mirrored topics.
            //
            // `isInCut` is false if the latest cut omits this topic. In that case, report the topic unless its own cut
            // is recent.
            let state = topic.state
            guard !state.isInCut, state.phase != .stopping,
                isOverdue(mirror.cutTime(of: state), at: now)
            else { return [] }
            guard !state.hasCut else {
                return [
                    "The newest cut of topic \(topic.name) is \(described.cutAgeMs / 1_000) seconds old."
                ]
            }
            return [
                "Topic \(topic.name) has not caught up with the source, so the newest cut does not "
                    + "include that topic."
            ]
        }
    }

    private func describe(
        _ topic: MirroredTopic, _ progress: MirrorProgress, cutTime: Timestamp?, now: Timestamp
    )
        -> ClusterMirrorResult.Topic
    {
        let state = topic.state
        var result = ClusterMirrorResult.Topic(
            name: topic.name, phaseCode: state.phaseCode, failure: state.failure)
        if state.hasCut {
            let time = cutTime ?? mirror.cutTime(of: state)
            (result.cutTimeMs, result.cutAgeMs) = (time.rawValue, Self.age(of: time, at: now))
        }
        for (index, cut) in state.partitions.enumerated() {
            let leader = image.partition(PartitionKey(topic.id, Int32(index)))?.leader
            var partition = ClusterMirrorResult.Partition(
                index: Int32(index), leaderID: (leader ?? .none).rawValue)
            if !cut.keepsOwnRecords { partition.cutOffset = cut.endOffset }
            if let report = progress[topic.id, index] {
                (partition.sourceOffset, partition.lagMs) = (report.sourceEndOffset, report.lagMs)
                (partition.destinationOffset, partition.problem) = (
                    report.highWatermark, report.problem
                )
                partition.offsetsBeyondCut =
                    state.phase.isDetached ? 0 : max(0, report.logEndOffset - cut.endOffset)
            } else if leader == nil {
                partition.problem = "The partition has no leader in this cluster."
            }
            result.partitions.append(partition)
        }
        return result
    }

    private static func age(of time: Timestamp, at now: Timestamp) -> Int64 {
        max(0, (now - time).inMilliseconds)
    }

    /// Removes repeated messages, and limits the number and the length of the messages.
    private static func condensed(_ messages: [String]) -> [String] {
        var seen: Set<String> = []
        let unique = messages.filter { seen.insert($0).inserted }
        let omitted = unique.count - messagesMax
        return unique.prefix(messagesMax).map { $0.truncated(toBytes: 2_000) }
            + (omitted > 0 ? ["\(omitted) further messages are omitted."] : [])
    }
}

internal import InternalRecords
internal import Model

/// The health checks of a cluster mirror. These checks report the problems that the mirror's coordinating broker has
/// detected. `martlet cluster-mirrors --describe` uses the same source, so the two reports always agree.
extension MirrorHealthData {
    /// The maximum number of the mirror coordinator's messages that one finding quotes.
    private static let messagesMax = 3

    /// The findings about this mirror, with causes before their consequences.
    package var findings: [HealthFinding] {
        guard let progress else {
            return [
                HealthFinding(
                    .warning, .brokerUnknown, "Mirror \(name) was not examined.",
                    evidence:
                        "its coordinator, broker \(coordinator.rawValue), has not described it",
                    remedies: [.repeatAfterOtherFindings, .describeMirror(name)])
            ]
        }
        return [
            incompleteFailoverFinding(progress), divergenceFinding(progress),
            sourceFinding(progress), failureFinding,
            stallFinding(progress), pauseFinding, limitationFinding(progress),
        ].compactMap { $0 }
    }

    private func topics(in phase: MirrorPhase) -> [Topic] {
        activeTopics.filter { $0.phase == phase }
    }

    private func sourceFinding(_ progress: Progress) -> HealthFinding? {
        guard let cause = progress.sourceFailure else { return nil }
        return HealthFinding(
            .warning, .mirrorSource,
            "Mirror \(name) cannot reach its source, so it copies no records.",
            evidence: Self.sentences([cause]) + Self.cutAgeClause(cutAge),
            remedies: [
                .restoreMirrorSource(at: progress.bootstrapServers), .correctMirrorProperties(name),
                .failOver(name),
            ]
        ).about(partitions: activeTopics.flatMap(\.partitions))
    }

    private var failureFinding: HealthFinding? {
        let failed = topics(in: .failed)
        guard let first = failed.first else { return nil }
        return HealthFinding(
            .warning, .mirrorFailed,
            "\(counted(failed.count, "topic")) of mirror \(name) "
                + "\(failed.count == 1 ? "has" : "have") failed, and the mirror no longer copies "
                + "\(abbreviatedList(failed.map(\.name))).",
            evidence: Self.failures(of: failed),
            remedies: [
                .retryMirroredTopics(failed.map(\.name), of: name),
                .failOver(name, topics: failed.map(\.name)), .copyMirroredTopicAgain(first.name),
            ]
        ).about(partitions: failed.flatMap(\.partitions))
    }

    /// Reports the topics whose failover was incomplete.
    private func incompleteFailoverFinding(_ progress: Progress) -> HealthFinding? {
        let incomplete = progress.topics.filter { $0.phase == .stopped && $0.failure != nil }
        guard !incomplete.isEmpty else { return nil }
        return HealthFinding(
            .error, .mirrorFailed,
            "The failover of mirror \(name) was incomplete, so records can be missing from "
                + "\(abbreviatedList(incomplete.map(\.name))).",
            evidence: Self.failures(of: incomplete), remedies: [.acknowledgeFailover(of: name)]
        ).about(partitions: incomplete.flatMap(\.partitions))
    }

    private func divergenceFinding(_ progress: Progress) -> HealthFinding? {
        let names = progress.divergedTopics
        guard !names.isEmpty else { return nil }
        return HealthFinding(
            .warning, .mirrorDiverged,
            "Both clusters of mirror \(name) accept writes to \(abbreviatedList(names)).",
            evidence:
                "the former source at \(progress.bootstrapServers) has records that are newer than the failover",
            remedies: [.mirrorAgain(names, in: name), .failBack]
        ).about(
            partitions: progress.topics.filter { names.contains($0.name) }.flatMap(\.partitions))
    }

    /// Returns a warning if the mirror is stalled. There are two cases:
    ///
    /// - A failover of the mirror has started but has not finished.
    /// - The mirror reports problems although the source cluster is reachable. An unreachable source cluster is
    ///   reported by `sourceFinding` instead.
    private func stallFinding(_ progress: Progress) -> HealthFinding? {
        let stopping = topics(in: .stopping)
        guard stopping.isEmpty else {
            return HealthFinding(
                .warning, .mirrorStalled,
                "The failover of mirror \(name) has not finished, so producers cannot write to "
                    + "\(abbreviatedList(stopping.map(\.name))) yet.",
                evidence: progress.problems.isEmpty
                    ? "the replicas are ending their logs at the cut"
                    : Self.sentences(progress.problems), remedies: [.describeMirror(name)]
            ).about(partitions: stopping.flatMap(\.partitions))
        }
        guard progress.sourceFailure == nil, !progress.problems.isEmpty else { return nil }
        return HealthFinding(
            .warning, .mirrorStalled, "Mirror \(name) does not keep up with its source.",
            evidence: Self.sentences(progress.problems),
            remedies: [.describeMirror(name), .raiseMirrorThrottle(name)]
        ).about(partitions: activeTopics.filter(\.phase.isCopying).flatMap(\.partitions))
    }

    private var pauseFinding: HealthFinding? {
        let paused = topics(in: .paused)
        guard !paused.isEmpty else { return nil }
        return HealthFinding(
            .warning, .mirrorPaused,
            "Mirror \(name) has \(counted(paused.count, "paused topic")), whose new records a "
                + "failover would lose.",
            evidence: abbreviatedList(paused.map(\.name))
                + Self.cutAgeClause(paused.compactMap(\.cutAge).max()),
            remedies: [.resumeMirroredTopics(paused.map(\.name), of: name)]
        ).about(partitions: paused.flatMap(\.partitions))
    }

    private func limitationFinding(_ progress: Progress) -> HealthFinding? {
        guard !progress.warnings.isEmpty else { return nil }
        return HealthFinding(
            .note, .mirrorLimitation,
            "Mirror \(name) does not copy everything, or gives a weaker guarantee.",
            evidence: Self.sentences(progress.warnings), remedies: [.describeMirror(name)])
    }

    private static func failures(of topics: [Topic]) -> String {
        sentences(topics.map { "Topic \($0.name): \($0.failure ?? "The cause is unknown.")" })
    }

    private static func cutAgeClause(_ age: Duration?) -> String {
        age.map { "; the newest cut is \($0.rounded) old" } ?? ""
    }

    /// Joins the first `messagesMax` messages into one text for the `evidence` of a finding. The text has no final
    /// period.
    private static func sentences(_ messages: [String]) -> String {
        let text = messages.prefix(messagesMax).joined(separator: " ")
        let omitted = messages.count - messagesMax
        return (text.hasSuffix(".") ? String(text.dropLast()) : text)
            + (omitted > 0 ? " (and \(counted(omitted, "further message")))" : "")
    }
}

extension ClusterHealthData {
    /// Reports the topics that are read-only because of a switch (`martlet cluster-mirrors --switch`).
    ///
    /// A switch blocks writes in the mirror's source cluster. The source cluster shows this finding until the
    /// destination cluster confirms that the switch has completed.
    var fenceFindings: [HealthFinding] {
        let names = Set(nodesWithCurrentMetadata.flatMap(\.fencedTopics)).sorted()
        guard let first = names.first else { return [] }
        return [
            HealthFinding(
                .warning, .mirrorFence,
                "The switch of a mirror has made \(abbreviatedList(names)) read-only in this cluster.",
                evidence:
                    "max.message.bytes is too low for any record, and the destination has not confirmed the switch",
                remedies: [.completeSwitch, .removeFence(of: first)]
            ).about(partitions: partitions.map(\.name).filter { names.contains($0.topic) })
        ]
    }
}

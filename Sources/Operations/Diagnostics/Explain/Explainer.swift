public import ClientRuntime
internal import Health
internal import Model
internal import TextFormats

/// Diagnoses a topic, a partition or a group for `martlet explain` (docs/design/tools-and-console.md). The explainer
/// changes nothing in the cluster. It also works against Apache Kafka, but cannot report the causes of rebalances
/// there.
///
/// The explainer samples offsets once a second, for at most the observation period. It stops early as soon as it sees
/// no lagging follower or group, no rebalance, and no partition that is blocked by a transaction.
public struct Explainer: Sendable {
    /// The default observation period. It exceeds the five seconds between a consumer's automatic commits.
    public static let defaultObservationPeriod = Duration.seconds(7)

    private static let groupsMax = 200

    private let admin: Admin
    private let client: ClientConfiguration
    private let runtime: ClientRuntime
    private let observationPeriod: Duration

    /// Creates an explainer. The `operationTimeout` of `admin` should be a few seconds, because requests to a cluster
    /// with failed brokers may time out. The explainer uses `client` and `runtime` to probe each broker on a separate
    /// connection, and waits up to the `operationTimeout` of `client` for a first response.
    public init(
        admin: Admin, client: ClientConfiguration, runtime: ClientRuntime,
        observationPeriod: Duration = defaultObservationPeriod
    ) {
        (self.admin, self.client, self.runtime, self.observationPeriod) = (
            admin, client, runtime, observationPeriod
        )
    }

    private func makeCollector() -> EvidenceCollector {
        EvidenceCollector(
            admin: admin, probe: ClusterProbe(client, runtime: runtime, topics: .none),
            inspector: ClusterInspector(client: client, runtime: runtime))
    }

    /// Examines a topic, a partition or a group.
    ///
    /// - Throws: `rejected` with a complete message if the subject does not exist or the client may not describe it,
    ///   and another error if no broker responds. Other missing evidence is listed in the result.
    public func explain(_ subject: Explanation.Subject) async throws(ClientError) -> Explanation {
        switch subject {
        case .topic(let name): try await explainPartitions(subject, try await describeTopic(name))
        case .partition(let partition):
            try await explainPartitions(subject, try await describePartition(partition))
        case .group(let id): try await explainGroup(id)
        }
    }

    private func explainPartitions(_ subject: Explanation.Subject, _ topic: TopicDescription)
        async throws(ClientError) -> Explanation
    {
        let collector = makeCollector()
        let evidence = try await collector.collectEvidence(
            [topic], group: nil, for: observationPeriod)
        let readers = await laggingGroupFindings(of: evidence, collector)
        return Explanation(
            subject, findings: ExplanationChecks.partitionFindings(evidence) + readers,
            observations: ExplanationChecks.observations(evidence),
            unavailableEvidence: collector.gaps)
    }

    private func describeTopic(_ name: Identifier) async throws(ClientError) -> TopicDescription {
        switch try await admin.describeTopics([name]).first?.result {
        case .success(let topic): return topic
        case .failure(.rejected(.topicAuthorizationFailed, _)):
            throw .rejected(
                .topicAuthorizationFailed,
                message:
                    "This user may not describe topic '\(name)'. Allow the operation Describe on the topic."
            )
        case .failure(.rejected(.unknownTopicOrPartition, _)),
            .failure(.rejected(.invalidTopicException, _)), nil:
            let known = try await admin.listTopics().map(\.name)
            throw .rejected(
                .unknownTopicOrPartition,
                message: "Topic '\(name)' does not exist."
                    + Self.similarNameSuggestion(for: name, among: known))
        case .failure(let error): throw error
        }
    }

    /// Returns a topic description that contains only the given partition.
    private func describePartition(_ partition: TopicPartition) async throws(ClientError)
        -> TopicDescription
    {
        var topic = try await describeTopic(partition.topic)
        let count = topic.partitions.count
        topic.partitions.removeAll { $0.partition != partition.partition }
        guard topic.partitions.isEmpty else { return topic }
        throw .rejected(
            .unknownTopicOrPartition,
            message:
                "Partition \(partition) does not exist. The topic has \(counted(count, "partition"))."
        )
    }

    private static func similarNameSuggestion(for name: Identifier, among known: [Identifier])
        -> String
    {
        known.first { EditDistance.levenshtein.between(name.text, $0.text, limit: 2) != nil }
            .map { " Did you mean '\($0)'?" } ?? ""
    }

    /// Returns a note about the groups that have not consumed all records that were readable in the first sample.
    private func laggingGroupFindings(
        of evidence: ExplanationEvidence, _ collector: EvidenceCollector
    ) async
        -> [HealthFinding]
    {
        let ends = evidence.first.stableOffsets
        guard !ends.isEmpty,
            let groups = await collector.fetchOrRecordMissing(
                "The topic's consumer groups", { try await admin.listGroups() })
        else { return [] }
        // The limit is not missing evidence, because it would make every topic of a large cluster unverified.
        var notes: [HealthFinding] = []
        if groups.count > Self.groupsMax {
            notes.append(
                HealthFinding(
                    .note, progress: .unexaminedGroups,
                    "Some groups were not checked for unread records.",
                    evidence:
                        "\(Self.groupsMax) of the cluster's \(groups.count) groups were examined",
                    remedies: [.explainGroup(nil)]))
        }
        let lags = await collector.fetchEachOrRecordMissing(
            "The offsets of some groups", groups.prefix(Self.groupsMax).map(\.id)
        ) {
            [admin] group in
            try await admin.listGroupOffsets(group).reduce(0 as Int64) { sum, entry in
                sum &+ max((ends[entry.key] ?? 0) - max(entry.value.offset.rawValue, 0), 0)
            }
        }.filter { $0.value > 0 }.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
        guard let worst = lags.first else { return notes }
        return notes + [
            HealthFinding(
                .note, progress: .laggingGroups,
                "\(counted(lags.count, "group")) \(lags.count == 1 ? "has" : "have") unread records.",
                evidence: lags.prefix(5).map { "\($0.key): \(counted($0.value, "record"))" }.joined(
                    separator: ", "),
                remedies: [.explainGroup(worst.key)])
        ]
    }

    // MARK: Groups

    private func explainGroup(_ id: Identifier) async throws(ClientError) -> Explanation {
        let collector = makeCollector()
        var group: GroupSample
        do { group = try await collector.sampleGroup(id, kind: nil) } catch {
            switch error {
            case .rejected(.groupIdNotFound, _):
                let known =
                    await collector.fetchOrRecordMissing("The groups") {
                        try await admin.listGroups()
                    }
                    ?? []
                throw .rejected(
                    .groupIdNotFound,
                    message: "Group '\(id)' does not exist."
                        + Self.similarNameSuggestion(for: id, among: known.map(\.id)))
            case .rejected(.groupAuthorizationFailed, _), .rejected(.topicAuthorizationFailed, _):
                throw .rejected(
                    .groupAuthorizationFailed,
                    message:
                        "This user may not describe group '\(id)'. Allow the operation Describe on the "
                        + "group and on its topics.")
            case .timedOut, .disconnected:
                return try await explainUnavailableCoordinator(of: id, error)
            default: throw error
            }
        }
        group.isSelfAssigned = await collector.isSelfAssigned(group, id: id)
        let partitions = group.partitions
        let assignedTopics = Set(group.members.flatMap(\.partitions).map(\.topic))
        var topics: [TopicDescription] = []
        for (name, result) in try await admin.describeTopics(Set(partitions.map(\.topic)).sorted())
        {
            guard
                var topic = await collector.fetchOrRecordMissing(
                    "The partitions of \(name)", { try result.get() })
            else { continue }
            // If a topic is assigned to members, keep all its partitions, because the topic may have new partitions
            // that are not assigned yet. For any other topic, keep only the partitions for which the group has
            // committed offsets.
            if !assignedTopics.contains(name) {
                topic.partitions.removeAll {
                    !partitions.contains(TopicPartition(name, $0.partition))
                }
            }
            topics.append(topic)
        }
        let evidence = try await collector.collectEvidence(
            topics, group: (id, group), for: observationPeriod)
        if let last = evidence.last.group, last.isRebalancing, last.currentRebalance == nil {
            collector.recordMissingEvidence(
                "The coordinator did not report the cause of the rebalance. See the coordinator's log."
            )
        }
        return Explanation(
            .group(id),
            findings: ExplanationChecks.partitionFindings(evidence)
                + ExplanationChecks.groupFindings(evidence, group: id),
            observations: ExplanationChecks.observations(evidence),
            unavailableEvidence: collector.gaps)
    }

    /// Explains a group whose coordinator does not respond, by examining the partition that stores the group.
    private func explainUnavailableCoordinator(of id: Identifier, _ failure: ClientError)
        async throws(ClientError)
        -> Explanation
    {
        let collector = makeCollector()
        var (findings, observations): ([HealthFinding], [String]) = ([], [])
        var remedy = Remedy.restoreCoordinator(nil)
        let offsets = await collector.fetchOrRecordMissing("The partition that stores the group") {
            try await describeTopic("__consumer_offsets")
        }
        if var topic = offsets, !topic.partitions.isEmpty {
            let number = CoordinatorPartitioner.partition(of: id, among: topic.partitions.count)
            topic.partitions.removeAll { $0.partition != number }
            let evidence = try await collector.collectEvidence([topic], group: nil, for: .zero)
            findings = ExplanationChecks.partitionFindings(evidence)
            observations = ExplanationChecks.observations(evidence)
            remedy = .restoreCoordinator(TopicPartition(topic.name, number))
        }
        // A timeout alone does not prove that the coordinator is unavailable. Report the coordinator as unavailable
        // only if the health checks of the group's `__consumer_offsets` partition have found an error, or if a request
        // has failed for a reason other than a timeout.
        let isConfirmed =
            findings.contains { $0.severity == .error } || failure.hasCauseOtherThanTimeout
        let finding =
            isConfirmed
            ? HealthFinding(
                .error, progress: .coordinatorUnavailable,
                "The group has no coordinator, so members can neither join nor commit offsets.",
                evidence: failure.description, remedies: [remedy])
            : HealthFinding(
                unverifiedProgress: .coordinatorUnavailable,
                "The group's coordinator has not responded in time, so the group was not examined.",
                reason: failure.description, remedies: [.repeatWithLongerTimeout])
        return Explanation(
            .group(id), findings: findings + [finding], observations: observations,
            unavailableEvidence: collector.gaps)
    }
}

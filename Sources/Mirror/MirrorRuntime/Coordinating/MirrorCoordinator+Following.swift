internal import BackupCore
internal import BackupRuntime
internal import ClientRuntime
internal import Configuration
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports
internal import ServerCore

/// The methods with which the mirror's coordinator copies the source cluster's new topics, partitions, configs and
/// ACLs.
extension MirrorCoordinator {
    struct Following {
        /// The time at which the source cluster's configs and ACLs are next compared with those of this cluster.
        var refreshTime = Instant.zero
        /// The `MirrorPhase` that each mirrored topic had when the mirror last compared the configs and ACLs of the two
        /// clusters. When a topic enters another phase, the mirror repeats that comparison without waiting for
        /// `refreshTime`.
        var phases: [MirrorPhase] = []
        /// The selected source topics that the mirror could not start to copy, with the causes. The mirror retries
        /// these topics when it next compares the configs and ACLs.
        var refusedTopics: [Identifier: String] = [:]
        /// The topic config changes that the mirror requested when it last compared the configs with the source
        /// cluster. If the same change is still needed at the next comparison, the controller has rejected that change.
        var configChanges: [Identifier: [ClusterMirrorChange.TopicConfig]] = [:]
        var refreshProblems: [String] = []
        var warnings: [String] = []
        /// True if the source cluster denies DESCRIBE on `__consumer_offsets`, and therefore omits it from its
        /// metadata.
        var isOffsetsTopicHidden = false
        var clients = SourceClients()

        /// The problems and warnings from the mirror's latest comparison of the two clusters' configs and ACLs. A
        /// comparison takes several requests, and this property keeps its old value until the comparison has finished.
        var reported: (problems: [String], warnings: [String]) = ([], [])

        mutating func reportMessages(_ planner: MirrorPlanner) {
            let refusals = refusedTopics.sorted { $0.key < $1.key }.map {
                "Topic \($0.key) is not mirrored. \($0.value)"
            }
            reported = (refreshProblems + refusals, warnings + planner.warnings(about: clients))
        }
    }

    /// The maximum number of topics that the mirror creates in the destination cluster each time it reads the source
    /// cluster's metadata.
    private static let newTopicsMax = 50

    /// Copies the source cluster's new topics, partitions, configs and ACLs to this cluster. `then` receives true if
    /// the mirror's metadata has changed.
    func follow(
        _ topology: ClusterTopology, _ planner: MirrorPlanner,
        then: @escaping SourceCluster.Completion<Bool>
    ) {
        copyChanges(of: topology, planner) { [self] result in
            if result.error == nil {
                following.reportMessages(planner)
            } else {
                // The error may have interrupted the copying of the source cluster's configs and ACLs. Reset
                // `refreshTime`, so that the next call copies them again. Otherwise, a switch could finish while this
                // cluster has outdated configs or ACLs.
                (following.refreshTime, following.configChanges) = (.zero, [:])
            }
            then(result)
        }
    }

    /// Returns true if it is time to compare the source cluster's configs and ACLs with those of this cluster.
    func isRefreshDue(_ planner: MirrorPlanner) -> Bool {
        loop.now >= following.refreshTime
            || planner.mirror.topics.map(\.state.phase) != following.phases
    }

    private func copyChanges(
        of topology: ClusterTopology, _ planner: MirrorPlanner,
        then: @escaping SourceCluster.Completion<Bool>
    ) {
        let topics = SourceTopic.all(in: topology)
        let isDue = isRefreshDue(planner)
        let missing = planner.missingTopics(among: topics)
        let new = Array(
            missing.filter { isDue || following.refusedTopics[$0] == nil }.prefix(Self.newTopicsMax)
        )
        let compared =
            isDue ? planner.mirror.topics.filter(\.state.phase.isCopying).map(\.name) : []
        inspect(compared.filter { topics[$0] != nil }, new: new, in: topology) {
            [self] result, unreadable, progress in
            guard let found = result.value else { return then(result.map { _ in false }) }
            // Fail if the configs of a new source topic cannot be read. Only an authorization error is tolerated.
            //
            // Skipping the topic would be unsafe, because a transaction may have written to both the new topic and a
            // mirrored topic. The cut would omit the skipped topic, and could split that transaction.
            if let name = new.first(where: {
                found.configs[$0] == nil && found.errors[$0] != .topicAuthorizationFailed
            }) {
                return then(
                    .failure(BackupError("The configs of the new topic \(name) cannot be read.")))
            }
            var changes: [(change: ClusterMirrorChange, newTopic: Identifier?)] = []
            let refusedEarlier = Set(planner.unprotectedTopics).union(following.refusedTopics.keys)
            if isDue { beginRefresh(found, planner) }
            if let change = planner.recordAddedPartitions(in: topics) {
                changes.append((change, nil))
            }
            if let change = planner.follow(topics, configs: found.configs) {
                changes.append((change, nil))
            }
            for name in unreadable {
                following.refusedTopics[name] = "The source denies READ on the topic."
            }
            for name in new where !unreadable.contains(name) {
                if let change = discover(name, topics[name], found, planner, progress) {
                    changes.append((change, name))
                }
            }
            let unprotected = missing.filter {
                refusedEarlier.contains($0) || following.refusedTopics[$0] != nil
            }
            if let change = planner.record(unprotected: unprotected) {
                changes.append((change, nil))
            }
            refreshPermissions(isDue: isDue, topology, found.configs, planner) { [self] aclChange in
                if let aclChange { changes.append((aclChange, nil)) }
                guard !changes.isEmpty else { return then(.success(false)) }
                // Confirm the topology with all source brokers, so that one broker's stale metadata cannot move a topic
                // to the phase `failed`.
                source.confirm(topology) { [self] result in
                    if let error = result.error { return then(.failure(error)) }
                    submit(changes[...], at: planner.mirror.revision) { revision in
                        then(revision.map { $0 != planner.mirror.revision })
                    }
                }
            }
        }
    }

    /// Reads the source topics' current compaction configs, and adds them to `cut`.
    ///
    /// `cut` is a metadata update that stores a new cut. The update allows this cluster to compact more of the mirrored
    /// records. The configs must be current by then, or compaction could remove records that the source cluster keeps.
    func addCompactionConfigs(
        to cut: ClusterMirrorChange, _ planner: MirrorPlanner,
        then: @escaping SourceCluster.Completion<ClusterMirrorChange>
    ) {
        let topics = planner.compactedTopics(in: cut)
        source.configs(of: topics, keys: MirrorPlanner.compactionConfigs) { result in
            then(
                result.flatMap { found in
                    // Ignore TOPIC_AUTHORIZATION_FAILED. The mirror must be able to store `cut` even if it is not
                    // authorized to read the topic configs. The mirror's periodic config check reports the missing
                    // permission to the operator.
                    if let problem = found.problem,
                        found.errors.values.contains(where: { $0 != .topicAuthorizationFailed })
                    {
                        return .failure(BackupError(problem))
                    }
                    return .success(planner.cut(cut, applying: found.configs))
                })
        }
    }

    /// Collects information about the topics that are already mirrored (`known`) and the topics to add (`new`). Passes
    /// three results to `then`:
    ///
    /// - The source cluster's configs of all these topics.
    /// - The new topics that the mirror is not authorized to read. The mirror must not add these topics, because it
    ///   would wait forever for their records and hold up the other topics.
    /// - The local state, such as the log end offsets, of each new topic that already exists in this cluster.
    private func inspect(
        _ known: [Identifier], new: [Identifier], in topology: ClusterTopology,
        then:
            @escaping (
                Result<SourceCluster.TopicConfigResults, BackupError>, [Identifier], MirrorProgress
            ) -> Void
    ) {
        let noProgress = MirrorProgress([]) { _ in nil }
        source.unreadableTopics(among: new, in: topology) { [self] result in
            guard let unreadable = result.value else {
                return then(result.map { _ in .init() }, [], noProgress)
            }
            source.configs(of: known + new) { [self] configs in
                let existing = new.compactMap { manager.context.image.topicID(named: $0)?.uuid }
                guard !existing.isEmpty else { return then(configs, unreadable, noProgress) }
                manager.queryProgress(ClusterMirrorQuery(mirrorName: name, otherTopicIDs: existing))
                {
                    then(configs, unreadable, $0)
                }
            }
        }
    }

    private func beginRefresh(_ found: SourceCluster.TopicConfigResults, _ planner: MirrorPlanner) {
        let previous = following.configChanges
        following = Following(
            refreshTime: loop.now
                + settings.comparisonInterval(topicCount: planner.mirror.topics.count),
            phases: planner.mirror.topics.map(\.state.phase),
            refreshProblems: [found.problem].compactMap { $0 },
            isOffsetsTopicHidden: following.isOffsetsTopicHidden, clients: following.clients,
            reported: following.reported)
        following.refreshProblems += planner.problems(withFencesOf: found.configs)
        let mirrored = Set(planner.mirror.topics.map(\.name))
        for (name, configs) in found.configs.sorted(by: { $0.key < $1.key }) {
            let (changes, invalid) = planner.configChanges(of: name, to: configs)
            guard mirrored.contains(name) else { continue }
            following.configChanges[name] = changes
            let rejected =
                invalid + changes.filter { previous[name]?.contains($0) == true }.map(\.name)
            guard !rejected.isEmpty else { continue }
            following.warnings.append(
                "This cluster rejects the source's \(rejected.joined(separator: ", ")) for topic \(name). Add "
                    + "these configs to mirror.topic.properties.exclude.")
        }
    }

    private func discover(
        _ name: Identifier, _ topic: SourceTopic?, _ found: SourceCluster.TopicConfigResults,
        _ planner: MirrorPlanner, _ progress: MirrorProgress
    ) -> ClusterMirrorChange? {
        guard let topic, let configs = found.configs[name] else {
            following.refusedTopics[name] = "The source denies DESCRIBE_CONFIGS on the topic."
            return nil
        }
        do {
            return try planner.discover(
                .init(name, topic, configs),
                isNew: !knownTopicIDs.contains(topic.id) || topic.id == .zero, progress: progress,
                defaultReplicationFactor: manager.context.brokerSettings.int(
                    "default.replication.factor"),
                now: loop.wallTime)
        } catch {
            following.refusedTopics[name] = error.description
            return nil
        }
    }

    /// Refreshes the mirror's information about permissions in three steps:
    ///
    /// 1. Lists the source cluster's users and quotas.
    /// 2. Checks whether the source cluster grants the mirror the DESCRIBE permission on `__consumer_offsets`.
    /// 3. Compares the ACLs of both clusters.
    ///
    /// `then` receives the metadata change for the ACLs, or nil if no change is needed. If `isDue` is false or no topic
    /// is being copied, this method skips the steps and passes nil.
    private func refreshPermissions(
        isDue: Bool, _ topology: ClusterTopology, _ configs: [Identifier: SourceTopicConfigs],
        _ planner: MirrorPlanner,
        then: @escaping (ClusterMirrorChange?) -> Void
    ) {
        guard isDue, planner.mirror.topics.contains(where: \.state.phase.isCopying) else {
            return then(nil)
        }
        readClients(in: topology) { [self] in
            checkOffsetsTopic(in: topology) { [self] in compareAcls(configs, planner, then: then) }
        }
    }

    private func checkOffsetsTopic(in topology: ClusterTopology, then: @escaping () -> Void) {
        let offsets = TopicSelection.offsetsTopic
        guard topology.partitions[TopicPartition(offsets, 0)] == nil else {
            following.isOffsetsTopicHidden = false
            return then()
        }
        source.admin.metadata(of: [offsets]) { [self] result in
            if let metadata = result.value {
                if case .rejected(.topicAuthorizationFailed, _)? = metadata.topic(offsets).error {
                    following.isOffsetsTopicHidden = true
                } else {
                    following.isOffsetsTopicHidden = false
                }
            }
            then()
        }
    }

    private func compareAcls(
        _ configs: [Identifier: SourceTopicConfigs], _ planner: MirrorPlanner,
        then: @escaping (ClusterMirrorChange?) -> Void
    ) {
        guard settings.copiesAcls else { return then(nil) }
        source.acls { [self] result in
            if let error = result.error { following.warnings.append(error.description) }
            guard let acls = (result.value ?? nil).map(planner.relevantAcls) else {
                return then(nil)
            }
            following.clients.principals = Set(
                acls.filter { $0.binding?.permission == .allow }.map(\.principal))
            guard manager.context.authorizer == nil else {
                following.warnings += MirrorPlanner.omittedAcls(among: acls).prefix(3).map {
                    "The mirror does not copy \($0.codes), because that ACL has an unknown code."
                }
                if let warning = planner.warning(aboutAclsMissingFrom: acls, configs: configs) {
                    following.warnings.append(warning)
                }
                return then(planner.follow(acls: acls, configs: configs))
            }
            if !acls.isEmpty {
                following.warnings.append(
                    "The source's ACLs are not copied, because this cluster has no authorizer. Every client of "
                        + "this cluster can read the mirrored topics.")
            }
            then(nil)
        }
    }

    /// Submits independent metadata changes one at a time, and skips a change that is rejected permanently. After the
    /// last change, `then` receives the revision of the mirror's metadata.
    ///
    /// After a retriable error or a revision conflict, the method stops and passes the error to `then`. The caller must
    /// then postpone the next cut, because a remaining change may add a topic to the mirror. Without that topic, the
    /// cut could split a transaction that wrote to several topics.
    private func submit(
        _ changes: ArraySlice<(change: ClusterMirrorChange, newTopic: Identifier?)>,
        at revision: Int64,
        then: @escaping SourceCluster.Completion<Int64>
    ) {
        guard var next = changes.first else { return then(.success(revision)) }
        next.change.expectedRevision = revision
        submit(next.change) { [self, next] result in
            if result.error == nil { logPhases(of: next.change) }
            if let error = result.error {
                guard error.code != .invalidUpdateVersion, error.code.retryPolicy == .fail else {
                    return then(.failure(BackupError(error.description)))
                }
                if let name = next.newTopic {
                    following.refusedTopics[name] = error.description
                } else if !following.refreshProblems.contains(error.description) {
                    following.refreshProblems.append(error.description)
                }
            }
            submit(changes.dropFirst(), at: result.value ?? revision, then: then)
        }
    }
}

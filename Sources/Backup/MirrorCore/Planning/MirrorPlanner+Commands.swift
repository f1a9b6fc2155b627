internal import BackupCore
internal import Bytes
package import InternalRecords
package import Metadata
package import Model

/// The changes that the operator's commands request. Repeating a command changes nothing.
extension MirrorPlanner {
    /// A source topic that the mirror is about to copy, with its metadata and configs.
    package struct Candidate {
        package let name: Identifier
        let topic: SourceTopic
        let configs: SourceTopicConfigs

        package init(_ name: Identifier, _ topic: SourceTopic, _ configs: SourceTopicConfigs) {
            (self.name, self.topic, self.configs) = (name, topic, configs)
        }

        /// Returns true if the source's topic has failed over from the topic `id` without a switch.
        package func hasFailedOver(from id: TopicID) -> Bool {
            guard let origin = configs.mirrorState else { return false }
            return origin.phase == .stopped && origin.sourceTopicID == id.uuid
                && !origin.wasSwitched
        }
    }

    /// Returns true if a `--start` command must also add the topic of the schema registry to the mirror. Records refer
    /// to their schemas by ID, so they are unreadable without that topic.
    package func impliesSchemas(_ command: ClusterMirrorCommand) throws(MirrorError) -> Bool {
        let definition = mirror.definition
        let lists = [
            command.topics, command.excludedTopics, definition.includedTopics,
            definition.excludedTopics,
        ]
        for list in lists where try NamePatterns(list).matches(SchemaIDs.topic) { return false }
        return true
    }

    /// Returns the source's topics that a `--start` command selects. Throws if the command names a missing topic. The
    /// topic of the schema registry may be missing, because the first registry creates it.
    package func topics(toStartFor command: ClusterMirrorCommand, among names: [Identifier])
        throws(MirrorError) -> [Identifier]
    {
        let included = try NamePatterns(command.topics)
        let excluded = try NamePatterns(command.excludedTopics)
        if let name = included.literals.sorted().first(where: { $0.text.hasPrefix("__") }) {
            throw MirrorError("Topic \(name) is internal, and cannot be mirrored.")
        }
        if let name = included.literals.subtracting(names + [SchemaIDs.topic]).sorted().first {
            throw MirrorError("The source has no topic \(name), or denies DESCRIBE on that topic.")
        }
        let earlier = try NamePatterns(exclusions(remainingAfter: command))
        return names.filter {
            !$0.text.hasPrefix("__") && included.matches($0) && !excluded.matches($0)
                && (included.literals.contains($0) || !earlier.matches($0))
        }.sorted()
    }

    /// Returns the mirror's exclusions without the patterns that a `--start` command repeats in `--topics`.
    private func exclusions(remainingAfter command: ClusterMirrorCommand) -> [String] {
        mirror.definition.excludedTopics.filter { !command.topics.contains($0) }
    }

    /// Returns the change that starts to mirror topics, and adds the command's patterns to the mirror.
    ///
    /// - Parameters:
    ///   - progress: The log end offsets of the destination's topics that have the candidates' names.
    ///   - defaultReplicationFactor: The destination's `default.replication.factor`.
    package func start(
        _ candidates: [Candidate], for command: ClusterMirrorCommand, progress: MirrorProgress,
        defaultReplicationFactor: Int, now: Timestamp
    ) throws(MirrorError) -> ClusterMirrorChange {
        var changes: [TopicChange] = []
        for candidate in candidates {
            let existing = image.topic(named: candidate.name)
            let state = existing.flatMap { image.mirroredTopic($0.id) }?.state
            if let state, state.phase != .stopped {
                guard state.mirrorName == mirror.name else {
                    throw MirrorError(
                        "Topic \(candidate.name) already belongs to mirror \(state.mirrorName).")
                }
                continue
            }
            try checkCycle(candidate)
            if let existing {
                changes.append(try adopt(existing, state, as: candidate, progress, now: now))
            } else {
                let state = initialState(of: candidate, now: now)
                changes.append(create(candidate, state, defaultReplicationFactor))
            }
        }
        var definition = mirror.definition
        definition.includedTopics += command.topics.filter {
            !mirror.definition.includedTopics.contains($0)
        }
        let remaining = exclusions(remainingAfter: command)
        definition.excludedTopics =
            remaining + command.excludedTopics.filter { !remaining.contains($0) }
        _ = try MirrorSettings(definition)
        var result = change(changes)
        result.definition = definition.encoded()
        return result
    }

    /// Returns the change that creates a topic which the mirror's patterns select and the destination lacks.
    ///
    /// - Parameter isNew: True if the source has created the topic after the newest cut. The topic was then empty at
    ///   that cut, so it is part of that cut, and no later cut may omit it. A running application may already have
    ///   written to the topic in a transaction.
    package func discover(
        _ candidate: Candidate, isNew: Bool = true, defaultReplicationFactor: Int, now: Timestamp
    ) throws(MirrorError) -> ClusterMirrorChange {
        try checkCycle(candidate)
        var state = initialState(of: candidate, now: now)
        state.isInCut = isNew && mirror.topics.contains(where: \.state.isInCut)
        return change([create(candidate, state, defaultReplicationFactor)])
    }

    private func upstreamClusters(of candidate: Candidate) -> [String] {
        guard let state = candidate.configs.mirrorState, state.phase != .stopped else { return [] }
        return [state.sourceClusterID] + state.upstreamClusterIDs
    }

    private func checkCycle(_ candidate: Candidate) throws(MirrorError) {
        guard upstreamClusters(of: candidate).contains(clusterID) else { return }
        throw MirrorError(
            "Mirroring topic \(candidate.name) would form a cycle, because the source mirrors that "
                + "topic from this cluster. For a failback, first fail over at the source with --stop "
                + "or --switch.")
    }

    private func initialState(of candidate: Candidate, now: Timestamp) -> MirroredTopicState {
        var state = MirroredTopicState(
            mirrorName: mirror.name, sourceClusterID: mirror.definition.sourceClusterID,
            sourceTopicID: candidate.topic.id.uuid,
            upstreamClusterIDs: upstreamClusters(of: candidate), cutTimeMs: now.rawValue,
            partitions: Array(repeating: .init(), count: candidate.topic.partitionCount))
        state.phase = .mirroring
        return state
    }

    private func create(
        _ candidate: Candidate, _ state: MirroredTopicState, _ defaultReplicationFactor: Int
    ) -> TopicChange {
        let factor =
            settings.replicationFactor
            ?? min(
                max(candidate.topic.replicationFactor, defaultReplicationFactor),
                image.allBrokers.count)
        return TopicChange(
            name: candidate.name, replicationFactor: Int16(clamping: factor),
            state: state.encoded(),
            minLeaderEpoch: Self.leaderEpoch(above: candidate.topic),
            configs: configChanges(of: candidate.name, to: candidate.configs).changes)
    }

    /// Returns the change that starts mirroring into an existing topic. Either the existing topic has never had a
    /// record, or this is a failback: the source's topic was a mirror of the existing topic and has failed over.
    private func adopt(
        _ topic: TopicImage, _ ownState: MirroredTopicState?, as candidate: Candidate,
        _ progress: MirrorProgress, now: Timestamp
    ) throws(MirrorError) -> TopicChange {
        let name = candidate.name
        let remedy = "To copy the source's topic, first delete \(name) in this cluster."
        guard topic.partitionCount <= candidate.topic.partitionCount else {
            throw MirrorError(
                "Topic \(name) already exists in this cluster with \(topic.partitionCount) partitions, "
                    + "but has \(candidate.topic.partitionCount) in the source. Add the missing partitions in "
                    + "the source, or delete \(name) and its records in this cluster.")
        }
        var state = initialState(of: candidate, now: now)
        if let origin = candidate.configs.mirrorState, origin.phase == .stopped,
            origin.sourceClusterID == clusterID, origin.sourceTopicID == topic.id.uuid,
            origin.isWellFormed, origin.failoverEpoch > ownState?.failoverEpoch ?? -1,
            !origin.hasFailedOverUncopied
        {
            let unlimited = MirroredTopicState.PartitionCut.unlimited
            (state.phase, state.cutTimeMs) = (.logAlignment, max(origin.cutTimeMs, 0))
            // After a switch, this cluster has no divergent output, so its group offsets remain valid.
            if !origin.wasSwitched { state.failbackTimeMs = now.rawValue }
            for index in state.partitions.indices {
                // Kafka Streams may have deleted records of a repartition topic that the source has not processed yet.
                let isShared = index < origin.partitions.count && !name.isRepartitionTopic
                let shared = isShared ? origin.partitions[index] : .init()
                state.partitions[index] = .init(
                    endOffset: unlimited, stableOffset: unlimited,
                    committedProducerIDs: shared.committedProducerIDs,
                    sharedEndOffset: shared.endOffset)
            }
        } else {
            guard let reports = progress.all(of: topic.id, count: topic.partitionCount) else {
                throw MirrorError(
                    "Topic \(name) already exists in this cluster, and not all of its leaders respond.",
                    code: .leaderNotAvailable)
            }
            guard reports.allSatisfy({ $0.logEndOffset == 0 }) else {
                if ownState?.sourceTopicID == candidate.topic.id.uuid
                    || candidate.configs.mirrorState != nil && ownState != nil
                {
                    throw MirrorError(
                        "Topic \(name) has failed over to this cluster, and has newer data than the source. "
                            + "First fail back: start a mirror of this cluster in the other cluster, and switch "
                            + "that mirror.")
                }
                guard candidate.configs.mirrorState?.hasFailedOverUncopied != true else {
                    throw MirrorError(
                        "Topic \(name) has failed over before its first copy was complete, so a failback "
                            + "would set aside all of its records in this cluster. \(remedy)")
                }
                throw MirrorError("Topic \(name) already has other data in this cluster. \(remedy)")
            }
            state.phase = .logTruncation
        }
        // A switch may have made this topic read-only. The other configs follow once the shared records are verified.
        let unfencing = configChanges(of: name, to: candidate.configs).changes.filter {
            SourceTopicConfigs.fence[$0.name] != nil
        }
        return TopicChange(
            name: name, topicID: topic.id.uuid, state: state.encoded(),
            groupOffsets: MirroredGroupOffsets().encoded(),
            minLeaderEpoch: Self.leaderEpoch(above: candidate.topic), configs: unfencing)
    }

    // MARK: Commands for mirrored topics

    /// Returns the mirror's topics that a command selects. Throws if a name or all patterns select no topic.
    package func topics(selectedBy command: ClusterMirrorCommand) throws(MirrorError)
        -> [MirroredTopic]
    {
        let patterns = try NamePatterns(command.topics)
        let selected = mirror.topics.filter { patterns.matches($0.name) }
        let missing = patterns.literals.subtracting(selected.map(\.name)).sorted()
        guard missing.isEmpty, !selected.isEmpty else {
            let subject = missing.first.map { "no topic \($0)" } ?? "no topic that matches --topics"
            throw MirrorError(
                "Mirror \(mirror.name) has \(subject). List its topics with --describe.")
        }
        // Also stop the schema topic if no other topic remains mirrored. Otherwise, this cluster's schema registry
        // would stay read-only.
        guard command.actionCode == ClusterMirrorAction.stop.rawValue,
            let schemas = schemas(remainingAfter: selected)
        else { return selected }
        return selected + [schemas]
    }

    /// Returns the topic of the schema registry if it is the only topic that stays mirrored after `detached`.
    private func schemas(remainingAfter detached: [MirroredTopic]) -> MirroredTopic? {
        let ids = Set(detached.map(\.id))
        let remaining = mirror.topics.filter { !$0.state.phase.isDetached && !ids.contains($0.id) }
        return remaining.map(\.name) == [SchemaIDs.topic] ? remaining.first : nil
    }

    /// Returns the warnings of a command that stops or switches `topics`.
    package func warnings(of action: ClusterMirrorAction, for topics: [MirroredTopic]) -> [String] {
        guard action == .stop || action == .switchOver else { return [] }
        let warnings = [
            splitTransactions(by: topics), action == .stop ? differingCuts(of: topics) : nil,
        ]
        .compactMap { $0 }
        guard action == .switchOver, let schemas = schemas(remainingAfter: topics) else {
            return warnings
        }
        return warnings + [
            "Topic \(schemas.name) still follows the source, so a schema registry of this cluster accepts no "
                + "new schemas. Switch that topic too when the source's registry is no longer needed."
        ]
    }

    /// Returns a warning if topics with transactions are both among `topics` and among the topics that stay mirrored.
    private func splitTransactions(by topics: [MirroredTopic]) -> String? {
        let ids = Set(topics.map(\.id))
        let transactional = mirror.topics.filter {
            $0.state.hasTransactions && !$0.state.phase.isDetached
        }
        guard transactional.contains(where: { ids.contains($0.id) }),
            let other = transactional.first(where: { !ids.contains($0.id) })
        else { return nil }
        return
            "Topic \(other.name) has transactions and stays mirrored. A transaction that spans that topic "
            + "and a selected topic can be incomplete."
    }

    /// Throws if a `--switch` command selects a topic of the source that the mirror should copy but does not have.
    package func checkSwitch(_ command: ClusterMirrorCommand, sourceTopics: [Identifier])
        throws(MirrorError)
    {
        let patterns = try NamePatterns(command.topics)
        let missing = Set(sourceTopics).subtracting(mirror.topics.map(\.name))
            .filter { patterns.matches($0) && settings.selects(topic: $0) }
        guard let name = missing.min() else { return }
        throw MirrorError(
            "The switch would leave topic \(name) behind, because that topic of the source is not mirrored. "
                + "--describe shows the cause. Correct the cause, or exclude the topic.")
    }

    /// Returns a warning if the `--topics` of a finished switch match a topic of the source that was never mirrored.
    package func warning(afterSwitch command: ClusterMirrorCommand, sourceTopics: [Identifier])
        throws(MirrorError) -> String?
    {
        let patterns = try NamePatterns(command.topics)
        let excluded = try NamePatterns(mirror.definition.excludedTopics)
        return Set(sourceTopics).subtracting(mirror.topics.map(\.name))
            .filter { !$0.text.hasPrefix("__") && patterns.matches($0) && !excluded.matches($0) }
            .min().map { "The source also has topic \($0), which is not mirrored and stays there." }
    }

    /// Returns the reason why the failover of a topic whose cut is older than the newest cut is incomplete, or an empty
    /// string if no transaction and no first copy is affected.
    private func failure(ofOmitted state: MirroredTopicState) -> String {
        if state.hasTransactions {
            return
                "The topic has failed over at an older cut than the other topics. Its transactions after "
                + "that cut can be incomplete."
        }
        guard isOmittedFromNewestCut(state), !state.hasCut,
            !state.partitions.contains(where: \.keepsOwnRecords)
        else { return "" }
        return "The topic had not caught up with the source, so its copied records are set aside."
    }

    /// Returns the given topics that would fail over to an outdated cut. A topic's cut is outdated if the mirror's
    /// newest cut omits the topic, or if another of the given topics has a newer cut.
    private func topicsWithOlderCuts(among topics: [MirroredTopic]) -> [MirroredTopic] {
        let mirrored = topics.filter { !$0.state.phase.isDetached }
        let times = mirrored.map(\.state).map {
            $0.hasCut || $0.isInCut ? mirror.cutTime(of: $0) : .none
        }
        let newest = times.max()
        return zip(mirrored, times).filter { $1 != newest || isOmittedFromNewestCut($0.state) }
            .map(\.0)
    }

    /// Returns true if the mirror has a cut, and its newest cut does not include the topic.
    private func isOmittedFromNewestCut(_ state: MirroredTopicState) -> Bool {
        guard let newest = mirror.cutTime else { return false }
        // The times of two cuts can come from different clocks, so a later cut can have an earlier time.
        return state.hasCut
            ? newest != mirror.cutTime(of: state) : newest > mirror.cutTime(of: state)
    }

    /// Returns a warning if a failover of `topics` would not end all of these topics at the same cut.
    func differingCuts(of topics: [MirroredTopic]) -> String? {
        let behind = topicsWithOlderCuts(among: topics)
        guard let first = behind.first else { return nil }
        let others = behind.count > 1 ? " and \(behind.count - 1) other topic(s)" : ""
        return
            "The newest cut omits topic \(first.name) (\(first.state.phase.name))\(others). After a "
            + "failover, a transaction that spans an omitted topic and another topic can be incomplete."
    }

    /// Returns the change for a command that pauses, resumes, switches or stops `topics`.
    ///
    /// - Parameter fenced: The configs of the source's topics that a switch makes read-only. For any other topic, the
    ///   switch waits until the topic's producers have stopped.
    package func change(
        _ topics: [MirroredTopic], by action: ClusterMirrorAction,
        for command: ClusterMirrorCommand,
        fenced: [Identifier: SourceTopicConfigs] = [:]
    ) throws(MirrorError) -> ClusterMirrorChange {
        var changes: [TopicChange] = []
        let isAllDetached = topics.allSatisfy(\.state.phase.isDetached)
        let behind = Set(action == .stop ? topicsWithOlderCuts(among: topics).map(\.id) : [])
        for var topic in topics {
            let phase = topic.state.phase
            // A pattern may also match topics that have failed over earlier.
            if phase.isDetached, !isAllDetached { continue }
            guard let next = Self.phase(after: action, of: topic.state) else {
                throw MirrorError(
                    "The command does not apply to topic \(topic.name), which is in the state "
                        + "\(phase.name). \(topic.state.failure)")
            }
            guard next != phase else { continue }
            if next == .switching {
                topic.state.areProducersStopped = fenced[topic.name] == nil
                if topic.state.replacedConfigs.isEmpty {
                    topic.state.replacedConfigs = fenced[topic.name]?.configsBeforeFence ?? []
                }
            }
            let cause = behind.contains(topic.id) ? failure(ofOmitted: topic.state) : ""
            // A topic that fails over during its first copy keeps no record. The negative cut time marks that case for
            // `hasFailedOverUncopied`.
            if next == .stopping, !topic.state.hasCut, !topic.state.isInCut,
                topic.state.partitions.allSatisfy({ $0.endOffset == 0 && $0.sharedEndOffset == 0 })
            {
                topic.state.cutTimeMs = -1
            }
            changes.append(change(topic, to: next, failure: cause))
        }
        guard action == .stop else { return change(changes) }
        var result = change(changes, detaching: topics)
        if result.definition == nil {
            var definition = mirror.definition
            definition.includedTopics.removeAll(where: command.topics.contains)
            result.definition = definition.encoded()
        }
        return result
    }

    /// Returns the phase to which a command moves a topic, or nil if the command is not allowed.
    static func phase(after action: ClusterMirrorAction, of state: MirroredTopicState)
        -> MirrorPhase?
    {
        let phase = state.phase
        let isUnaligned = state.partitions.contains(where: \.keepsOwnRecords)
        switch action {
        case .pause:
            return [.mirroring, .paused, .failed].contains(phase) && !isUnaligned ? .paused : nil
        case .resume where phase == .logAlignment || phase == .logTruncation: return phase
        case .resume: return phase.isDetached ? nil : isUnaligned ? .logAlignment : .mirroring
        case .stop: return phase.isDetached ? phase : .stopping
        case .switchOver where phase.isDetached: return phase
        case .switchOver: return phase.isCopying || phase == .paused ? .switching : nil
        case .describe, .create, .alter, .delete, .start, .verifySwitch: return nil
        }
    }
}

extension MirroredTopicState {
    /// True if the topic has failed over during its first copy, and therefore shares no record with its source.
    fileprivate var hasFailedOverUncopied: Bool {
        phase == .stopped && cutTimeMs < 0 && partitions.allSatisfy { $0.endOffset == 0 }
    }
}

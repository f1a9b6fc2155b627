internal import BackupCore
internal import BackupRuntime
internal import ClientRuntime
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports

/// The part of a round that takes a cut, and that finishes a switch with the last cut.
extension MirrorCoordinator {
    /// The time for which the cuts wait for a topic that has been started or resumed. A transaction can span that topic
    /// and the other topics, so the cuts omit the topic only if it has a large backlog.
    private static let joinTimeout = Duration.seconds(5)
    /// A topic whose partitions lag by less than this time has caught up.
    private static let caughtUpLagMs: Int64 = 2_000
    /// The time for which a source topic must have been read-only before the last cut begins. A Kafka broker returns a
    /// new config shortly before its logs apply that config.
    private static let fenceSettlingTime = Duration.seconds(1)
    /// The time for which a source topic that is not read-only must have received no record before the last cut.
    private static let quietTime = Duration.seconds(5)

    /// Searches for a cut and stores it. `then` receives the cause if no cut was stored.
    func takeCut(
        in topology: ClusterTopology, _ planner: MirrorPlanner,
        then: @escaping (BackupError?) -> Void
    ) {
        let copying = planner.mirror.topics.filter(\.state.phase.isCopying)
        guard !copying.isEmpty else { return then(nil) }
        let switching = copying.filter { $0.state.phase == .switching }
        fence(switching, in: topology) { [self] in
            let isFenced =
                !switching.isEmpty
                && switching.allSatisfy { topic in
                    let time =
                        topic.state.areProducersStopped ? Self.quietTime : Self.fenceSettlingTime
                    return fencedSince[topic.id].map { loop.now - $0 >= time } ?? false
                }
            manager.queryProgress(ClusterMirrorQuery(mirrorName: name, beginsAttempt: true)) {
                [self] progress in
                let topics = participants(among: copying, progress)
                let sourceTopics = SourceTopic.all(in: topology)
                if let topic = topics.first(where: { topic in
                    let found = sourceTopics[topic.name]
                    return found?.id.uuid != topic.state.sourceTopicID
                        || found?.partitionCount != topic.state.partitions.count
                }) {
                    return then(
                        BackupError("Topic \(topic.name) has other partitions than in the source."))
                }
                CutSearch(of: topics, planner, in: topology, clients: (source, reader, manager))
                    .run(from: progress) {
                        [self] result in
                        guard let outcome = result.value else { return then(result.error) }
                        isLastCut(outcome.cut, of: isFenced ? switching : [], in: topology) {
                            [self] in
                            store(outcome, of: topics, planner, finishesSwitch: $0, then: then)
                        }
                    }
            }
        }
    }

    /// Returns the topics that the next cut must include.
    private func participants(among copying: [MirroredTopic], _ progress: MirrorProgress)
        -> [MirroredTopic]
    {
        let joining = copying.filter { !$0.state.isInCut }.map {
            ($0.id, joiningSince[$0.id] ?? loop.now)
        }
        joiningSince = Dictionary(joining) { first, _ in first }
        let ready = copying.filter { topic in
            guard let since = joiningSince[topic.id], loop.now - since >= Self.joinTimeout else {
                return true
            }
            let reports = progress.all(of: topic.id, count: topic.state.partitions.count)
            return reports?.allSatisfy { $0.generation >= 0 && $0.lagMs < Self.caughtUpLagMs }
                == true
        }
        return ready.isEmpty ? copying : ready
    }

    private func store(
        _ outcome: CutSearch.Outcome, of topics: [MirroredTopic], _ planner: MirrorPlanner,
        finishesSwitch: Bool,
        then: @escaping (BackupError?) -> Void
    ) {
        guard
            var change = planner.store(
                outcome.cut, of: topics, offsets: outcome.offsets, time: outcome.time,
                finishesSwitch: finishesSwitch)
        else {
            return then(BackupError("The source's high watermarks are below the previous cut."))
        }
        if following.isOffsetsTopicHidden { change.hasExactOffsets = false }
        guard planner.isWorthStoring(change) else {
            confirmedCutTime = outcome.time
            return then(nil)
        }
        submit(change) { then($0.error.map { BackupError($0.description) }) }
    }

    // MARK: Switches

    /// Makes the source's topics read-only, and records in `fencedSince` when all source brokers first reported the
    /// read-only configs. For a topic whose producers are stopped instead, the method records when its cut last moved.
    private func fence(
        _ topics: [MirroredTopic], in topology: ClusterTopology, then: @escaping () -> Void
    ) {
        for topic in topics where topic.state.areProducersStopped {
            let ends = topic.state.partitions.map(\.endOffset)
            if quietEnds.updateValue(ends, forKey: topic.id) != ends {
                fencedSince[topic.id] = loop.now
            }
            switchProblem =
                "The switch waits until topic \(topic.name) receives no more records. Stop its producers."
        }
        let fenced = topics.filter { !$0.state.areProducersStopped }
        guard !fenced.isEmpty else { return then() }
        let keys = SourceTopicConfigs.fence.keys.sorted()
        source.gather(
            topology.brokers,
            { source.configs(of: fenced.map(\.name), keys: keys, from: .node($0), then: $1) }
        ) {
            [self] (results: [Result<SourceCluster.TopicConfigResults, BackupError>]) in
            var writable: [Identifier] = []
            for topic in fenced {
                let isFenced = results.allSatisfy {
                    $0.value?.configs[topic.name]?.isFenced == true
                }
                fencedSince[topic.id] = isFenced ? fencedSince[topic.id] ?? loop.now : nil
                if !isFenced { writable.append(topic.name) }
            }
            guard !writable.isEmpty else { return then() }
            source.fence(writable, validateOnly: false) { [self] error in
                switchProblem =
                    error.map { "The source's topics cannot be made read-only: \($0)" }
                    ?? results.lazy.compactMap(\.error).first?.description
                then()
            }
        }
    }

    /// Restores the configs of the source's topics after a switch that has not finished.
    func unfence(_ planner: MirrorPlanner, then: @escaping (BackupError?) -> Void) {
        source.alterConfigs(planner.topicsToUnfence.map { ($0.name, $0.state.replacedConfigs) }) {
            [self] error in
            if let error {
                return then(
                    BackupError("The source's topics cannot be made writable again: \(error)"))
            }
            submit(planner.finishUnfencing()) { then($0.error.map { BackupError($0.description) }) }
        }
    }

    /// Calls `then` with true if `cut` has every record of `topics`, and none of their transactions is open. The method
    /// compares the cut with the source's log end offsets, because the high watermarks omit batches that arrived before
    /// the topic became read-only and that are not replicated yet.
    private func isLastCut(
        _ cut: CutAttempt.Cut, of topics: [MirroredTopic], in topology: ClusterTopology,
        then: @escaping (Bool) -> Void
    ) {
        let partitions = topics.flatMap { topic in
            topic.state.partitions.indices.map { TopicPartition(topic.name, Int32($0)) }
        }
        guard !partitions.isEmpty, partitions.allSatisfy({ cut.partitions[$0] != nil }) else {
            return then(false)
        }
        if let partition = partitions.first(where: cut.partitionsWithOpenTransactions.contains) {
            switchProblem =
                "The switch waits for an open transaction in \(partition) to end or to time out."
            return then(false)
        }
        source.offsets(.latest, of: partitions, in: topology, replicaID: .max) { [self] ends in
            let stored = topics.flatMap { $0.state.partitions.map(\.endOffset) }
            let growing = zip(partitions, stored).first { partition, end in
                ends.values[partition]?.rawValue != end
                    || cut.partitions[partition]?.endOffset != end
            }?.0
            switchProblem =
                ends.failure?.description
                ?? growing.map {
                    "The switch waits, because the source still receives records in \($0)."
                }
            then(switchProblem == nil)
        }
    }
}

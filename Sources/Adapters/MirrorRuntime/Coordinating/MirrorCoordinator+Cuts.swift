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
    /// The time without a cut after which the coordinator advances the log start offsets separately. It is also the
    /// interval between two such updates.
    private static let logStartInterval = Duration.seconds(5)

    /// Searches for a cut and stores it. `then` receives the cause if no cut was stored.
    func takeCut(
        in topology: ClusterTopology, _ planner: MirrorPlanner,
        then: @escaping (BackupError?) -> Void
    ) {
        let copying = planner.mirror.topics.filter(\.state.phase.isCopying)
        guard !copying.isEmpty else { return then(nil) }
        prepareSwitch(of: copying.filter { $0.state.phase == .switching }, in: topology) { [self] in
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
                search(topics, in: topology, planner, from: progress) { [self] error in
                    guard error != nil else {
                        logStartTime = nil
                        return then(nil)
                    }
                    advanceLogStarts(of: topics, in: topology, planner, progress) { then(error) }
                }
            }
        }
    }

    private func search(
        _ topics: [MirroredTopic], in topology: ClusterTopology, _ planner: MirrorPlanner,
        from progress: MirrorProgress, then: @escaping (BackupError?) -> Void
    ) {
        if let obstacle = planner.obstacle(toCutOf: topics) { return then(BackupError(obstacle)) }
        let search = CutSearch(
            of: topics, planner, in: topology, clients: (source, reader, manager))
        search.run(from: progress) { [self] result in
            guard let outcome = result.value else { return then(result.error) }
            checkOmitted(planner.topics(omittedFrom: topics), in: topology, planner) { [self] in
                $0 == nil ? store(outcome, of: topics, planner, then: then) : then($0)
            }
        }
    }

    /// Checks that no transactional producer has written to the topics that a cut omits. The copies cannot know about
    /// the batches that they have not read, so this method queries the source after the cut's last sweep.
    private func checkOmitted(
        _ topics: [MirroredTopic], in topology: ClusterTopology, _ planner: MirrorPlanner,
        then: @escaping (BackupError?) -> Void
    ) {
        guard !topics.isEmpty else { return then(nil) }
        let names = Set(topics.map(\.name))
        let partitions = topology.partitions.keys.filter { names.contains($0.topic) }.sorted()
        source.findTransactions(in: partitions, of: topology) { [self] results in
            let found = Set(results.values.filter(\.value).map(\.key.topic))
            guard let first = found.min() else { return then(results.failure) }
            submit(planner.recordTransactions(in: topics.filter { found.contains($0.name) })) {
                then(BackupError($0.error?.description ?? "Topic \(first) has transactions."))
            }
        }
    }

    /// Lets the log start offsets follow the source while no cut can be taken, for example because a disk is full. This
    /// method reports no failure, because the round already reports the failed cut, and a later round retries.
    private func advanceLogStarts(
        of all: [MirroredTopic], in topology: ClusterTopology, _ planner: MirrorPlanner,
        _ progress: MirrorProgress, then: @escaping () -> Void
    ) {
        let isDue = logStartTime.map { loop.now >= $0 }
        if isDue != false { logStartTime = loop.now + Self.logStartInterval }
        guard isDue == true else { return then() }
        let topics = all.filter(\.state.hasCut)
        source.offsets(.earliest, of: topics.flatMap(\.partitionNames), in: topology) {
            [self] starts in
            let hasMoved = topics.contains { topic in
                zip(topic.partitionNames, topic.state.partitions).contains {
                    min(starts.values[$0]?.rawValue ?? 0, $1.stableOffset) > $1.logStartOffset
                }
            }
            guard hasMoved else { return then() }
            source.groupOffsets(in: topology) { [self] result in
                guard let offsets = result.value,
                    let change = planner.advanceLogStarts(
                        of: topics, to: starts.values, offsets: offsets, progress: progress)
                else { return then() }
                submit(change) { _ in then() }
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
            // No cut may omit a resumed topic that has transactions.
            guard let since = joiningSince[topic.id], loop.now - since >= Self.joinTimeout,
                !topic.state.hasTransactions
            else { return true }
            let reports = progress.all(of: topic.id, count: topic.state.partitions.count)
            return reports?.allSatisfy { $0.generation >= 0 && $0.lagMs < Self.caughtUpLagMs }
                == true
        }
        return ready.isEmpty ? copying : ready
    }

    private func store(
        _ outcome: CutSearch.Outcome, of topics: [MirroredTopic], _ planner: MirrorPlanner,
        then: @escaping (BackupError?) -> Void
    ) {
        let switching = planner.mirror.topics.filter { $0.state.phase == .switching }
        let obstacle = switchProgress.obstacle(to: outcome.cut, of: switching, now: loop.now)
        switchProblem = obstacle
        guard
            var change = planner.store(
                outcome.cut, of: topics, offsets: outcome.offsets, time: outcome.time,
                finishesSwitch: obstacle == nil)
        else {
            return then(BackupError("The source's high watermarks are below the previous cut."))
        }
        if following.isOffsetsTopicHidden { change.hasExactOffsets = false }
        guard planner.isWorthStoring(change) else {
            confirmedCutTime = outcome.time
            return then(nil)
        }
        addCompactionConfigs(to: change, planner) { [self] result in
            guard let cut = result.value else { return then(result.error) }
            submit(cut: cut, then: then)
        }
    }

    private func submit(cut: ClusterMirrorChange, then: @escaping (BackupError?) -> Void) {
        submit(cut) { result in
            guard result.error?.code == .recordListTooLarge else {
                return then(result.error.map { BackupError($0.description) })
            }
            then(
                BackupError(
                    "The group offsets of the cut are too large for the metadata log. Exclude groups with "
                        + "mirror.groups.exclude, or divide the topics among several mirrors."))
        }
    }

    // MARK: Switches

    /// Makes the source's topics read-only, and reads their log end offsets once they have been quiet for long enough.
    private func prepareSwitch(
        of topics: [MirroredTopic], in topology: ClusterTopology, then: @escaping () -> Void
    ) {
        guard !topics.isEmpty else { return then() }
        fence(topics.filter { !$0.state.areProducersStopped }.map(\.name), in: topology) {
            [self] isFenced, problem in
            switchProgress.receive(isFenced: isFenced, now: loop.now)
            fenceProblem = problem
            guard switchProgress.isQuiet(topics, now: loop.now) else { return then() }
            let partitions = topics.flatMap(\.partitionNames)
            source.offsets(.latest, of: partitions, in: topology, replicaID: .max) { [self] ends in
                switchProgress.receive(logEnds: ends.values)
                fenceProblem = ends.failure?.description
                then()
            }
        }
    }

    /// Sets the read-only configs on each topic that at least one source broker does not report as read-only. `then`
    /// receives true if all source brokers have already reported these configs.
    private func fence(
        _ topics: [Identifier], in topology: ClusterTopology,
        then: @escaping (_ isFenced: Bool, _ problem: String?) -> Void
    ) {
        let keys = SourceTopicConfigs.fence.keys.sorted()
        source.gather(
            topology.brokers, { source.configs(of: topics, keys: keys, from: .node($0), then: $1) }
        ) {
            [self] (results: [Result<SourceCluster.TopicConfigResults, BackupError>]) in
            let writable = topics.filter { topic in
                results.contains { $0.value?.configs[topic]?.isFenced != true }
            }
            guard !writable.isEmpty else { return then(true, nil) }
            source.fence(writable, validateOnly: false) { error in
                let problem = error.map { "The source's topics cannot be made read-only: \($0)" }
                then(false, problem ?? results.lazy.compactMap(\.error).first?.description)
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
}

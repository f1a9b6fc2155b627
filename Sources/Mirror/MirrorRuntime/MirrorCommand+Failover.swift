internal import BackupCore
internal import BackupRuntime
internal import Bytes
internal import ClientRuntime
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports
internal import ServerCore

/// The steps of the command `--stop`.
extension MirrorCommand {
    /// How long a failover waits for all partition leaders to report their progress, and how often it queries them.
    private static let leaderTimeout = Duration.seconds(10)
    private static let leaderBackoff = Duration.milliseconds(200)
    /// How long a failover waits for a response of the source that decides whether a topic is caught up.
    private static let responseTimeout = Duration.seconds(3)

    /// Waits a limited time for the progress reports of the partition leaders, and then begins the failover. A
    /// partition without a report ends at its cut.
    func stop(since start: Instant) throws(MirrorError) {
        guard let choice = FailoverChoice(rawValue: command.failoverChoiceCode) else {
            throw MirrorError("The failover choice \(command.failoverChoiceCode) is not supported.")
        }
        let query = ClusterMirrorQuery(
            mirrorName: name, includesTransactions: true, includesTimestampSpans: true)
        let queriedAfter = context.loop.now - start
        manager.queryProgress(query) { [self] progress in
            let makePlan = { [self] (planner: MirrorPlanner) throws(MirrorError) -> FailoverPlan in
                FailoverPlan(
                    of: try planner.topics(selectedBy: command), by: planner, choice: choice,
                    progress: progress, localTime: context.loop.wallTime)
            }
            attempt { () throws(MirrorError) in
                let (loop, plan) = (context.loop, try makePlan(planner()))
                let waited = loop.now - start
                // A backlog is harmless only if the source has responded since the command began.
                let awaitsSource =
                    plan.hasStartingCopy
                    || plan.silenceDuringBacklog.map { $0 >= queriedAfter } == true
                if plan.unreportedPartition != nil && waited < Self.leaderTimeout
                    || awaitsSource && waited < Self.responseTimeout
                {
                    loop.scheduleTimer(at: loop.now + Self.leaderBackoff) { [self] in
                        attempt { () throws(MirrorError) in try stop(since: start) }
                    }
                    return
                }
                let lastStep: () -> Void = { [self] in confirmWithSource(plan) }
                submit(lastStep: lastStep) { [self] () throws(MirrorError) in
                    let planner = try planner()
                    return try stop(makePlan(planner), planner)
                }
            }
        }
    }

    private func stop(_ plan: FailoverPlan, _ planner: MirrorPlanner) throws(MirrorError)
        -> ClusterMirrorChange
    {
        result.selectedTopics = plan.topics.map(\.name)
        result.unprotectedTopics = planner.unprotectedTopics + planner.leftoverTopics
        result.uncertainties = planner.uncertainties(of: plan.topics)
        result.warnings = planner.warnings(of: .stop, for: plan.topics) + plan.warnings
        let notes = planner.notes(about: plan, isDryRun: command.isDryRun)
        try report(plan.summary + notes, rejection: plan.rejection)
        return planner.stop(plan, for: command)
    }

    /// Finishes the command. If the copy cannot show that a topic lacks nothing, the failover is unverified unless the
    /// source responds and has no later record. A source that was only silent may also refuse the connection.
    private func confirmWithSource(_ plan: FailoverPlan) {
        let unconfirmed = plan.unconfirmedTopics
        let silent = plan.topicsOfSilentSource
        let topics = silent.isEmpty ? unconfirmed : silent
        guard let first = unconfirmed.first ?? silent.first else { return finish() }
        let conclude = { [self] (uncertainty: String?) in
            if let uncertainty {
                result.uncertainties.append(uncertainty.truncated(toBytes: 2_000))
            }
            finish()
        }
        let unreadable = { (cause: BackupError?) in
            let since =
                unconfirmed.isEmpty
                ? "the mirror lost contact with the source, which may still be running"
                : "an earlier failover"
            conclude(
                "Topic \(first.name) has not been copied since \(since). The topic lacks any records that the "
                    + "source has received since then. \(cause?.description ?? "")")
        }
        attempt { () throws(MirrorError) in
            let definition = try planner().mirror.definition
            let client = try makeSource(definition, name).makeClient()
            self.client = client
            client.topology(ofCluster: definition.sourceClusterID) { found in
                guard let topology = found.value else {
                    // Only a refusal shows that the link works and that the source has stopped. A failed link can also
                    // cause a missing route or an unknown host name.
                    let isRefused = found.error?.description.contains("refused") == true
                    return isRefused && unconfirmed.isEmpty
                        ? conclude(nil) : unreadable(found.error)
                }
                // A cancelled alignment is no failover, and leaves the topic's ownership with the source.
                let failedOver = topics.filter {
                    ($0.state.failoverEpoch >= 0 || !$0.state.phase.isDetached)
                        && !$0.state.partitions.contains(where: \.keepsOwnRecords)
                }
                let kept = Self.failoverEnds(of: failedOver, in: topology)
                client.offsets(.latest, of: kept.map(\.0), in: topology) { ends in
                    guard ends.failure == nil else { return unreadable(ends.failure) }
                    let behind = kept.first { ends.values[$0.0]?.rawValue ?? 0 > $0.1 }
                    conclude(
                        behind.map {
                            "The source has records from offset \($0.1) on in \($0.0) that the failover has "
                                + "not kept. To copy them, mirror the topic again with --start."
                        })
                }
            }
        }
    }

    /// Returns the offset at which the failover has ended each partition of `topics`. The offset is 0 for a partition
    /// that the source has created since the failover.
    static func failoverEnds(of topics: [MirroredTopic], in topology: ClusterTopology)
        -> [(TopicPartition, Int64)]
    {
        let sourceTopics = SourceTopic.all(in: topology)
        return topics.flatMap { topic in
            let cuts = topic.state.partitions
            return (0..<max(cuts.count, sourceTopics[topic.name]?.partitionCount ?? 0)).map {
                (TopicPartition(topic.name, Int32($0)), $0 < cuts.count ? cuts[$0].endOffset : 0)
            }
        }
    }
}

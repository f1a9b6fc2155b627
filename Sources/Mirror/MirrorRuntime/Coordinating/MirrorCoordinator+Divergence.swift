internal import BackupCore
internal import BackupRuntime
internal import ClientRuntime
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports
internal import ServerCore

/// The periodic task that checks whether the former source cluster has accepted writes to topics that have failed over
/// (decision 0502).
extension MirrorCoordinator {
    private static let comparisonInterval = Duration.seconds(5)

    /// The state of the requests that find out whether the source has outlived a failover.
    struct FormerSourceProbe {
        /// The topics after whose failover the source has responded, until the metadata records that response.
        var outlived: Set<TopicID> = []
        fileprivate var nextTime = Instant.zero
    }

    /// Sends a request to the source as soon as a failover has begun, and repeats it until the source responds.
    func probeFormerSource(_ planner: MirrorPlanner) {
        let ids = planner.mirror.topics.filter {
            $0.state.phase.isDetached && !$0.state.wasSwitched
                && !$0.state.hasSourceOutlivedFailover
        }.map(\.id)
        probe.outlived.formIntersection(ids)
        guard !probe.outlived.isSuperset(of: ids), loop.now >= probe.nextTime else { return }
        probe.nextTime = .distantFuture
        source.topology(ofCluster: planner.mirror.definition.sourceClusterID) { [self] result in
            if result.error == nil { probe.outlived.formUnion(ids) }
            probe.nextTime = loop.now + (result.error == nil ? .zero : Self.comparisonInterval)
        }
    }

    /// Schedules the next check for divergence. The check compares each failed-over topic with the same topic in the
    /// former source cluster.
    ///
    /// If the check cannot be completed, no error is reported, because a former source cluster is usually unreachable.
    /// The list of diverged topics from the last completed check then stays in effect.
    func watchFormerSource() {
        schedule(after: Self.comparisonInterval) { coordinator in
            coordinator.compareWithFormerSource {
                coordinator.formerSource.writable = []
                if let found = $0 { coordinator.formerSource = found }
                coordinator.watchFormerSource()
            }
        }
    }

    /// The topics that have failed over to this cluster, but that have additional records in the former source cluster.
    /// The list is the result of the latest periodic comparison of both clusters.
    var divergedTopics: [Identifier] { stoppedTopics(among: formerSource.diverged) }

    private func stoppedTopics(among names: [Identifier]) -> [Identifier] {
        let image = manager.context.image
        return names.filter {
            image.topicID(named: $0).flatMap(image.mirroredTopic)?.state.phase == .stopped
        }
    }

    var divergenceProblem: String? {
        divergedTopics.first.map {
            "Both clusters accept writes to topic \($0), and the former source has records that are newer than "
                + "the failover. Start the mirror on the cluster that the applications do not use."
        }
    }

    var writableSourceWarning: String? {
        stoppedTopics(among: formerSource.writable).first.map {
            "Both clusters accept writes to topic \($0), although the former source has taken no write since the "
                + "failover. Keep the producers away from one cluster, and start the mirror on that cluster."
        }
    }

    private func compareWithFormerSource(
        then: @escaping (MirrorPlanner.FormerSourceTopics?) -> Void
    ) {
        guard let planner = currentPlanner() else { return then(nil) }
        let stopped = planner.mirror.topics.filter { $0.state.phase == .stopped }.map(\.name)
        guard !stopped.isEmpty else { return then(.init()) }
        source.topology(ofCluster: planner.mirror.definition.sourceClusterID) { [self] result in
            guard let topology = result.value else { return then(nil) }
            let names = stopped.filter { topology.partitions[TopicPartition($0, 0)] != nil }
            let keys = SwitchFence.configNames
            source.configs(of: names, keys: keys, includesState: true) { [self] found in
                guard let configs = found.value?.configs else { return then(nil) }
                source.candidates(configs, comparing: Set(names), in: topology) {
                    [self] candidates, failure in
                    // `failure` is set if a partition of the former source cluster could not be read. A divergence in
                    // that partition would now go unnoticed, so keep reporting the topics that are known to have
                    // diverged.
                    let known = failure == nil ? [] : divergedTopics
                    manager.queryProgress(ClusterMirrorQuery(mirrorName: name)) { progress in
                        let result = Result {
                            try planner.compare(
                                withFormerSource: candidates, progress, knownDiverged: known)
                        }
                        then(result.value)
                    }
                }
            }
        }
    }
}

internal import BackupCore
internal import BackupRuntime
internal import ClientRuntime
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports

/// The parts of a round that replace the search for a cut while the source is idle (decision 0520).
extension MirrorCoordinator {
    /// Advances the time of the stored cut if the leaders and the reader of `__consumer_offsets` have seen no change.
    /// Otherwise this method clears `idleSource`. The method sends no request to the source.
    func renewCutIfIdle(_ planner: MirrorPlanner, then: @escaping () -> Void) {
        guard let idle = idleSource else { return then() }
        let (topics, queryTime) = (planner.mirror.topics, loop.wallTime)
        manager.queryProgress(ClusterMirrorQuery(mirrorName: name)) { [self] progress in
            guard var cut = idle.renewedCut(of: topics, progress, queryTime: queryTime),
                !reader.isReading
                    || reader.findLaggingPartition() == nil
                        && idle.hasSameOffsets(as: reader.groupOffsets)
            else {
                idleSource = nil
                return then()
            }
            guard let renewed = cut.times.values.min() else { return then() }
            let time = max(renewed, confirmedCutTime)
            cut.times = cut.times.mapValues { _ in time }
            history.recordUnchanged(of: topics.filter(\.state.phase.isCopying), until: time)
            store(cut, planner) { [self] error in
                // The search for a cut reports the error if that error persists.
                if error != nil { idleSource = nil }
                then()
            }
        }
    }

    /// Polls an idle source cluster for changes that its Fetch responses do not show. `then` receives true if the
    /// source cluster has not changed.
    func pollIdleSource(_ topology: ClusterTopology, then: @escaping (_ isUnchanged: Bool) -> Void)
    {
        guard let idle = idleSource, idle.topology == topology else { return then(false) }
        // Use the brokers in turn, because a broker that is partitioned from its controller reports no changes.
        source.changeTopologySource()
        idleSource?.recordMetadata(
            partitionCount: source.listedPartitionCount, settings: settings, now: loop.now)
        guard idle.hasPartitions else { return then(true) }
        // The mirror must take a new cut when it gains the permission to read `__consumer_offsets`.
        guard !reader.isReading else {
            return then(currentPlanner()?.mirror.hasExactOffsets == true)
        }
        source.groupOffsets(in: topology) { result in
            then(result.value.map { idle.hasSameOffsets(as: .fetched($0)) } ?? false)
        }
    }

    /// Records the state of the source at a cut that has been stored.
    func recordIdleSource(at cut: MirrorCut, _ planner: MirrorPlanner, in topology: ClusterTopology)
    {
        idleSource = IdleSource(at: cut, of: planner.mirror.topics, in: topology)
        idleSource?.recordMetadata(
            partitionCount: source.listedPartitionCount, settings: settings, now: loop.now)
    }
}

internal import BackupCore
internal import BackupRuntime
internal import ClientRuntime
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports

/// The checks that the mirror's coordinator runs while the source cluster is idle (decision 0520).
///
/// Normally, the coordinator keeps computing new failover offsets, at which a failover can end the logs without
/// splitting a transaction. That computation is expensive. While the source is idle, the coordinator only checks that
/// the stored failover offsets are still up to date.
extension MirrorCoordinator {
    /// If the source cluster is still idle, records that the stored failover offsets are still up to date, by advancing
    /// their timestamp. The failover offsets are the offsets at which a failover would end the logs. If the source
    /// cluster is no longer idle, this method clears `idleSource`.
    ///
    /// This method sends no request to the source cluster. The source counts as idle as long as this cluster has
    /// fetched no change from the mirrored partitions or from the source's `__consumer_offsets`.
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
                // After an error, stop treating the source cluster as idle. The coordinator then no longer reuses the
                // stored offsets at which a failover would end the logs, but computes them again. That computation
                // reports the error if it persists.
                if error != nil { idleSource = nil }
                then()
            }
        }
    }

    /// Checks whether a source cluster that has been idle is still unchanged. This method looks only for changes that
    /// Fetch responses do not reveal, such as new topics. `then` receives true if nothing has changed.
    func pollIdleSource(_ topology: ClusterTopology, then: @escaping (_ isUnchanged: Bool) -> Void)
    {
        guard let idle = idleSource, idle.topology == topology else { return then(false) }
        guard idle.hasPartitions else { return then(true) }
        // The mirror can now read `__consumer_offsets`, but may have lacked that permission when it last stored the
        // consumer group offsets. The stored group offsets are then not exact. In that case, report a change, so that
        // the mirror replaces them with the exact offsets from `__consumer_offsets`.
        guard !reader.isReading else {
            return then(currentPlanner()?.mirror.hasExactOffsets == true)
        }
        source.groupOffsets(in: topology) { result in
            then(result.value.map { idle.hasSameOffsets(as: .fetched($0)) } ?? false)
        }
    }
}

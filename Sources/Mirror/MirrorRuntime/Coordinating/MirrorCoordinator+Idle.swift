internal import BackupCore
internal import BackupRuntime
internal import ClientRuntime
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports

/// The cheaper checks that the mirror's coordinator runs instead of searching for a new failover cut while the source
/// cluster is idle (decision 0520).
extension MirrorCoordinator {
    /// Advances the timestamp of the stored failover cut (the offsets at which a failover would end the logs) if the
    /// source cluster is still idle. The source is idle if neither this cluster's partition leaders nor the reader of
    /// `__consumer_offsets` have fetched a change. Otherwise this method clears `idleSource`. The method sends no
    /// request to the source cluster.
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
                // After an error, stop treating the source cluster as idle. The regular search for a failover cut then
                // reports the error if it persists.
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
        guard idle.hasPartitions else { return then(true) }
        // If the mirror has gained the permission to read `__consumer_offsets` since it stored its failover offsets,
        // treat the source as changed. The mirror then computes new failover offsets, with exact group offsets from
        // that topic.
        guard !reader.isReading else {
            return then(currentPlanner()?.mirror.hasExactOffsets == true)
        }
        source.groupOffsets(in: topology) { result in
            then(result.value.map { idle.hasSameOffsets(as: .fetched($0)) } ?? false)
        }
    }
}

internal import BackupCore
internal import BackupRuntime
internal import ClientRuntime
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports

/// The checks that the mirror's coordinator runs while the source cluster is idle (decision 0520). These checks replace
/// the more expensive search for new offsets at which a failover would split no transaction.
extension MirrorCoordinator {
    /// Advances the timestamp of the stored failover offsets if the source cluster is still idle. If the source cluster
    /// is no longer idle, this method clears `idleSource`.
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
                // After an error, stop treating the source cluster as idle. The coordinator then computes the failover
                // offsets in the normal way again, and reports the error if it persists.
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
        // The mirror may have gained the permission to read `__consumer_offsets` after it last stored the offsets for a
        // failover. In that case, report a change although the source cluster is idle. The mirror then computes these
        // offsets again, and takes the exact consumer group offsets from `__consumer_offsets`.
        guard !reader.isReading else {
            return then(currentPlanner()?.mirror.hasExactOffsets == true)
        }
        source.groupOffsets(in: topology) { result in
            then(result.value.map { idle.hasSameOffsets(as: .fetched($0)) } ?? false)
        }
    }
}

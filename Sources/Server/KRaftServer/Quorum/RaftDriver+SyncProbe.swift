internal import LogStorage
internal import Model
internal import Ports
internal import Raft

/// The measurement of the disk's latency while slow syncs extend the Raft timeouts (decision 0077). An idle quorum
/// syncs only once a minute, so the timeouts would otherwise stay long after the disk has recovered.
///
/// A probe writes `quorum-state` again with unchanged contents. A node with a healthy disk runs no probes.
extension RaftDriver {
    private static let syncProbeInterval = Duration.milliseconds(500)

    /// Schedules a probe if recent syncs were slow. Call this after each measured sync, which postpones the probe.
    func scheduleSyncProbe() {
        if let timer = syncProbeTimer.take() { loop.cancelTimer(timer) }
        guard query({ $0.hasSlowSyncs }) else { return }
        syncProbeTimer = loop.scheduleTimer(at: loop.now + Self.syncProbeInterval) { [weak self] in
            self?.probeSync()
        }
    }

    private func probeSync() {
        syncProbeTimer = nil
        guard !isStopped else { return }
        guard !isSuspended, raft.log.isDurable else { return scheduleSyncProbe() }
        storeElectionState(raft.electionState) { driver, failure, duration in
            // The file and its directory are synced one after the other.
            if failure == nil { driver.raft.logSyncTook(duration / 2) }
            // A full disk is not fatal, because the previous file has the same contents.
            if let failure, !failure.isNoSpace { return driver.fail("\(failure)") }
            driver.scheduleSyncProbe()
        }
    }
}

internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import Raft

/// The test writes (probes) that detect when a slow disk has become fast again (decision 0077).
///
/// Raft extends its timeouts after slow syncs, and shortens them again after fast syncs. An idle quorum syncs only once
/// a minute. Without probes, the timeouts would stay extended long after the disk has recovered.
///
/// A probe rewrites the `quorum-state` file with unchanged contents, and measures how long that takes. A node with a
/// healthy disk runs no probes.
extension RaftDriver {
    private static let syncProbeInterval = Duration.milliseconds(500)

    /// Schedules a test write that measures the disk's latency, if recent syncs were slow. Call this method after each
    /// measured sync. Each call cancels the test write that was scheduled before.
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
            // Halve the duration, because it covers two consecutive syncs: the file and its directory.
            if failure == nil { driver.raft.logSyncTook(duration / 2) }
            // A full disk is not fatal here. This write only measures the sync time, and does not change the contents
            // of the `quorum-state` file.
            if let failure, !failure.isNoSpace { return driver.fail("\(failure)") }
            driver.scheduleSyncProbe()
        }
    }
}

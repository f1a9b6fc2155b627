internal import Configuration
internal import LogDirectories
internal import LogStorage
internal import Model
package import Ports
package import ServerCore
internal import Telemetry

/// Detects log directories in which a sync is stalled, and moves load away from them until the sync completes
/// (docs/design/storage.md). Runs on the metadata loop.
///
/// Normally, only the replicas in the stalled directory leave their ISRs. The whole broker requests to be fenced in two
/// cases:
///
/// - All of its online log directories are stalled.
/// - The broker is also a controller, and its metadata log is stalled.
///
/// A stalled directory stays online, because the stall may be temporary. A sync never counts as successful before it
/// has returned.
package final class DiskStallMonitor {
    static let interval = Duration.seconds(1)

    private struct MonitoredDirectory {
        let path: String
        let flusher: any Flusher
        /// The monitored log directory, or nil if this entry monitors the metadata log.
        let handle: LogDirectoryHandle?
        var detector: SyncStallDetector
        var stalledSince: Instant?
    }

    private let node: Node
    private let loop: any EventLoop
    private let shards: [LoopBound<any LogMaintainer>]
    private let gauge: Gauge
    private var directories: [MonitoredDirectory]
    /// Called after each check with whether the broker should be fenced.
    package var checked: ((_ needsFencing: Bool) -> Void)?

    package init(
        node: Node, shards: [LoopBound<any LogMaintainer>], directories: [LogDirectoryHandle],
        metadataLog: (path: String, flusher: any Flusher)
    ) {
        self.node = node
        self.shards = shards
        loop = node.world.metadataLoop
        gauge = node.metrics.gauge(MetricCatalog.stalledDirectories)
        let detector = SyncStallDetector(
            limit: node.configuration.flushStallTimeout, gapMax: Self.interval * 2)
        self.directories =
            directories.map {
                MonitoredDirectory(
                    path: $0.path, flusher: $0.flusher, handle: $0, detector: detector)
            }
            + [
                MonitoredDirectory(
                    path: metadataLog.path, flusher: metadataLog.flusher, handle: nil,
                    detector: detector)
            ]
    }

    /// Starts the periodic check.
    package func start() {
        node.health.metadataLoopRan(at: loop.now)
        loop.scheduleTimer(at: loop.now + Self.interval) { [weak self] in
            self?.check()
            self?.start()
        }
    }

    /// Checks all directories for stalled syncs now. Then calls the `checked` callback, whose argument is true if the
    /// broker should be fenced.
    package func check() {
        for index in directories.indices { update(&directories[index]) }
        let stalled = directories.filter { $0.stalledSince != nil }
        gauge.set(Int64(stalled.count))
        node.health.stalledDirectories = stalled.map(\.path)
        let online = directories.compactMap(\.handle).filter { !$0.isOffline }
        // A voter does not fetch metadata while its log is not durable.
        let lacksMetadata = node.configuration.isController && stalled.contains { $0.handle == nil }
        let needsFencing = lacksMetadata || (!online.isEmpty && online.allSatisfy(\.isStalled))
        checked?(needsFencing)
        guard !needsFencing else { return }
        for id in stalled.compactMap({ $0.handle?.id }) {
            for shard in shards { shard.post { $0.leaveISRs(inStalled: id) } }
        }
    }

    private func update(_ directory: inout MonitoredDirectory) {
        let isOffline = directory.handle?.isOffline == true
        let syncStarts = [directory.flusher.busySince, directory.handle?.journal?.busySince]
        let since = isOffline ? nil : syncStarts.compactMap { $0 }.min()
        let isStalled = directory.detector.isOverdue(busySince: since, now: loop.now)
        directory.handle?.isStalled = isStalled
        if isStalled, directory.stalledSince == nil {
            directory.stalledSince = since
            node.log.error(
                "flushStalled",
                [
                    "directory": directory.path,
                    "cause": "A sync exceeds log.flush.stall.ms. Check the disk. "
                        + "The directory recovers without a restart when the sync completes.",
                ])
        } else if !isStalled, let began = directory.stalledSince {
            directory.stalledSince = nil
            guard !isOffline else { return }
            node.log.info(
                "flushResumed",
                ["directory": directory.path, "stalledMs": (loop.now - began).inMilliseconds])
        }
    }
}

internal import LogDirectories
internal import LogStorage
internal import Model
package import Ports
package import ServerCore
internal import Synchronization
internal import Telemetry

/// The monitor that measures the free bytes and free inodes of each directory every second. It stores the results in
/// `NodeHealth`, for the health checks, the metrics and DescribeLogDirs.
///
/// Once the logs are open, the monitor also acts on the results:
/// - If a directory is low on bytes or inodes, the monitor requests that the shards delete expired segments.
/// - If a full directory has space again, the monitor lets that directory accept writes again.
///
/// The monitor's timer runs on the metadata event loop. Each measurement runs on the directory's background thread, so
/// that a hung disk blocks no event loop.
package final class DiskSpaceMonitor: Sendable {
    private static let interval = Duration.seconds(1)
    /// While a directory is low on space, the monitor triggers log retention once per this number of disk space checks.
    /// While a directory is full, the monitor triggers log retention in every check.
    private static let checksPerRetentionPass = 10
    /// How long `refresh` waits for the measurement of a directory's free space. The measurement can be late if the
    /// directory's background thread is busy.
    private static let refreshTimeout = Duration.milliseconds(500)

    private let node: Node
    /// All directories, including a separate metadata log directory.
    private let directories: [LogDirectoryHandle]
    private let shards: [LoopBound<any LogMaintainer>]
    private let gauge: Gauge
    /// The directories that hold replicas. The list is empty until their journals are replayed and their logs are open.
    private let loadedDirectories = Mutex<[LogDirectoryHandle]>([])
    private let isStopped = Atomic<Bool>(false)

    /// Creates the monitor and takes the first measurements. Blocks on disk I/O.
    package init(
        node: Node, directories: [LockedLogDirectory], shards: [LoopBound<any LogMaintainer>]
    ) {
        self.node = node
        self.directories = directories.map(\.handle)
        self.shards = shards
        gauge = node.metrics.gauge(MetricCatalog.fullDirectories)
        for directory in self.directories {
            Self.measure(directory, of: node, at: node.world.metadataLoop.clock)
        }
    }

    /// Starts the periodic measurements of disk space. Call this method on the metadata loop.
    package func start() { scheduleCheck(lowCheckCount: 0) }

    /// Called once the logs in `directories` are open. From then on, the monitor may free space in these directories,
    /// and may let a full directory accept writes again.
    package func logsLoaded(in directories: [LockedLogDirectory]) {
        loadedDirectories.withLock { $0 = directories.map(\.handle) }
    }

    package func stop() { isStopped.store(true, ordering: .releasing) }

    /// Schedules the next check of the directories' free space.
    ///
    /// - Parameter lowCheckCount: The number of consecutive checks in which a directory was low on space.
    private func scheduleCheck(lowCheckCount: Int) {
        let loop = node.world.metadataLoop
        loop.scheduleTimer(at: loop.now + Self.interval) { [self] in
            guard !isStopped.load(ordering: .acquiring) else { return }
            let loaded = loadedDirectories.withLock { $0 }.filter { !$0.isOffline }
            gauge.set(Int64(loaded.count(where: \.isFull)))
            let isLow = loaded.contains(where: \.isLowOnSpace)
            if isLow { freeSpace(in: loaded, lowCheckCount: lowCheckCount) }
            for directory in Self.beginMeasurements(of: directories, node) {
                let isLoaded = loaded.contains { $0 === directory }
                directory.background.perform { [self, now = loop.now] in
                    guard let usage = Self.measure(directory, of: node, at: now), isLoaded else {
                        return
                    }
                    apply(usage, to: directory)
                }
            }
            scheduleCheck(lowCheckCount: isLow ? lowCheckCount + 1 : 0)
        }
    }

    private func freeSpace(in directories: [LogDirectoryHandle], lowCheckCount: Int) {
        let isFull = directories.contains(where: \.isFull)
        let runsRetention = isFull || lowCheckCount % Self.checksPerRetentionPass == 0
        for shard in shards {
            shard.post { shard in
                shard.endDeleteDelays()
                if runsRetention { shard.begin(.retention) }
            }
        }
    }

    /// Updates the directory's state from the measured disk usage. Blocks on disk I/O.
    ///
    /// If the disk was full at startup, the directory's journal may still be closed. This method opens the journal once
    /// the disk has space again.
    private func apply(_ usage: FileSystemUsage, to directory: LogDirectoryHandle) {
        do throws(FileError) {
            guard try directory.applyMeasurement(usage) else { return }
        } catch {
            return Self.logFailedCheck(of: directory, error, node)
        }
        node.log.info("diskSpaceAvailable", ["directory": directory.path])
        do throws(LogError) {
            try directory.openJournal(node)
        } catch {
            guard error.isResourceShortage else {
                return directory.fail(error, log: node.log, notifying: shards[0])
            }
            // A resource shortage, such as too many open files, is not a disk failure, so keep the directory online.
            // The directory also works without its journal: each log then makes its appends durable by syncing its own
            // files.
            node.log.error("journalOpenFailed", ["directory": directory.path, "cause": error])
        }
    }

    // MARK: Measuring

    /// Measures the directories now, for a request that reports their space. Calls `done` on `loop` when all
    /// directories have been measured or `refreshTimeout` has passed. A directory whose measurement is already pending
    /// is skipped.
    package static func refresh(
        _ directories: [LogDirectoryHandle], of node: Node, on loop: any EventLoop,
        then done: @escaping () -> Void
    ) {
        let due = beginMeasurements(of: directories, node)
        guard !due.isEmpty else { return done() }
        var (remaining, completion) = (due.count, Optional(done))
        let timer = loop.scheduleTimer(at: loop.now + refreshTimeout) { completion.take()?() }
        let measured = LoopBound(
            {
                remaining -= 1
                guard remaining == 0, let finish = completion.take() else { return }
                loop.cancelTimer(timer)
                finish()
            }, on: loop)
        for directory in due {
            directory.background.perform { [now = loop.now] in
                measure(directory, of: node, at: now)
                measured.post { $0() }
            }
        }
    }

    /// Returns the directories that the caller must measure. A directory has at most one pending measurement, so that
    /// a hung disk accumulates no work.
    private static func beginMeasurements(of directories: [LogDirectoryHandle], _ node: Node)
        -> [LogDirectoryHandle]
    {
        directories.filter { !$0.isOffline && node.health.beginMeasurement(of: $0.path) }
    }

    /// Measures a directory, and stores the result in the node's health state. Returns nil if the measurement has
    /// failed. Blocks on disk I/O.
    @discardableResult
    private static func measure(_ directory: LogDirectoryHandle, of node: Node, at now: Instant)
        -> FileSystemUsage?
    {
        var usage: FileSystemUsage?
        do throws(FileError) {
            usage = try FileSystemUsage(at: directory.path, on: node.world.fileSystem)
        } catch {
            logFailedCheck(of: directory, error, node)
        }
        node.health.endMeasurement(
            of: directory.path, bytes: usage.map { ($0.totalBytes, $0.freeBytes) },
            inodes: usage?.inodes.map { ($0.total, $0.free) }, at: now)
        return usage
    }

    private static func logFailedCheck(
        of directory: LogDirectoryHandle, _ error: FileError, _ node: Node
    ) {
        node.log.write(
            .warn, "freeSpaceCheckFailed", peer: directory.path,
            ["directory": directory.path, "cause": error])
    }
}

internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
package import ServerCore
internal import Synchronization
internal import Telemetry

/// The periodic task that maintains the set-aside store of each log directory. It moves stray logs into the store,
/// removes expired entries, and publishes the remaining entries to `SetAsideRegistry` and to the metrics. It ignores
/// the logs of deleted topics. Its timer runs on the metadata loop, and its disk I/O runs on each directory's
/// background thread.
package final class SetAsideMonitor: Sendable {
    static let interval = Duration.seconds(1)

    /// The state of the scans of one log directory.
    private struct ScanState {
        var isRunning = false
        /// The entry names and `SetAsideRegistry.changeCount` at the last scan. Nil before the first scan.
        var names: [String]?
        var changeCount: Int?
    }

    private let node: Node
    private let directories: [LogDirectoryHandle]
    private let scans = Mutex<[String: ScanState]>([:])
    private let isStopped = Atomic<Bool>(false)
    private let gauges: [(impact: SetAsideImpact, entries: Gauge, bytes: Gauge)]

    /// Creates the monitor and removes the incomplete entries of the previous process. Call this before any log is
    /// opened. Blocks on disk I/O.
    package init(node: Node, directories: [LockedLogDirectory]) {
        self.node = node
        self.directories = directories.map(\.handle)
        gauges = SetAsideImpact.allCases.map { impact in
            (
                impact, node.metrics.gauge(MetricCatalog.setAsideEntries, impact.rawValue),
                node.metrics.gauge(MetricCatalog.setAsideBytes, impact.rawValue)
            )
        }
        for directory in self.directories {
            node.setAside.recordScan(of: directory.path, upTo: -1)
            withStore(of: directory) { store throws(FileError) in
                try store.removeIncompleteEntries()
                try readEntries(of: store)
            }
        }
    }

    /// Starts the periodic scans. Call this on the metadata loop, once all logs are open.
    package func start() {
        guard !isStopped.load(ordering: .acquiring) else { return }
        let loop = node.world.metadataLoop
        let now = loop.wallTime
        for directory in directories {
            guard !directory.isOffline else {
                node.setAside.recordScan(of: directory.path, upTo: nil)
                continue
            }
            let wasRunning = scans.withLock { scans in
                defer { scans[directory.path, default: ScanState()].isRunning = true }
                return scans[directory.path]?.isRunning ?? false
            }
            if !wasRunning { directory.background.perform { self.scan(directory, now: now) } }
        }
        loop.scheduleTimer(at: loop.now + Self.interval) { self.start() }
    }

    /// Ends the periodic scans.
    package func stop() { isStopped.store(true, ordering: .releasing) }

    private func scan(_ directory: LogDirectoryHandle, now: Timestamp) {
        var state = scans.withLock { $0[directory.path] ?? ScanState() }
        let registry = node.setAside
        let changeCount = registry.changeCount
        if changeCount != state.changeCount {
            state.names = nil
            withStore(of: directory) { _ throws(FileError) in
                try directory.setAsideStrayLogs(node, now: now)
                state.changeCount = changeCount
            }
        }
        withStore(of: directory) { store throws(FileError) in
            for (entry, _) in registry.entries(in: directory.path)
            where registry.isExpired(entry, now: now, isDiskLow: directory.isLowOnSpace) {
                try store.remove(entry)
                node.log.info(
                    "setAsideRecordsExpired", ["partition": entry.partition, "id": entry.id])
            }
            let names = try store.faultEntryNames()
            if names != state.names { try readEntries(of: store) }
            state.names = names
            registry.recordScan(of: directory.path, upTo: state.changeCount ?? -1)
        }
        state.isRunning = false
        scans.withLock { $0[directory.path] = state }
    }

    private func readEntries(of store: SetAsideStore) throws(FileError) {
        var found: [SetAsideRegistry.SizedEntry] = []
        for stored in try store.faultEntries() {
            found.append((stored.entry, try store.size(of: stored.entry)))
        }
        node.setAside.update(found, in: store.logDirectory)
        // The lock keeps the threads of two directories from setting the gauges out of order.
        scans.withLock { _ in
            for gauge in gauges {
                let entries = node.setAside.entries(with: gauge.impact)
                gauge.entries.set(Int64(entries.count))
                gauge.bytes.set(entries.reduce(0) { $0 + $1.bytes })
            }
        }
    }

    /// Runs `body` and logs its error. The next scan repeats the work that failed.
    private func withStore(
        of directory: LogDirectoryHandle, _ body: (SetAsideStore) throws(FileError) -> Void
    ) {
        do throws(FileError) {
            try body(SetAsideStore(in: directory.path, on: node.world.fileSystem))
        } catch {
            node.log.write(.warn, "setAsideScanFailed", peer: directory.path, ["cause": error])
        }
    }
}

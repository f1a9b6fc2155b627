internal import Model
package import Ports
package import ServerCore
internal import Synchronization
internal import Telemetry

/// The periodic task that measures the free space of each directory for the health model, including a separate metadata
/// log directory. Its timer runs on the metadata loop, and each measurement runs on the directory's background thread.
package final class DiskUsageMonitor: Sendable {
    private static let interval = Duration.seconds(10)
    /// How long `refresh` waits for a directory whose background thread is busy.
    private static let refreshTimeout = Duration.milliseconds(500)

    private let node: Node
    private let directories: [LogDirectoryHandle]
    private let isStopped = Atomic<Bool>(false)

    /// Creates the monitor and takes the first measurements. Blocks on disk I/O.
    package init(node: Node, directories: [LockedLogDirectory]) {
        self.node = node
        self.directories = directories.map(\.handle)
        for directory in self.directories {
            Self.measure(directory.path, of: node, at: node.world.metadataLoop.clock)
        }
    }

    /// Starts the periodic measurements. Call this method on the metadata loop.
    package func start() {
        let loop = node.world.metadataLoop
        loop.scheduleTimer(at: loop.now + Self.interval) { [self] in
            guard !isStopped.load(ordering: .acquiring) else { return }
            Self.refresh(directories, of: node, on: loop) { self.start() }
        }
    }

    package func stop() { isStopped.store(true, ordering: .releasing) }

    /// Measures the directories, and calls `done` on `loop` when all of them have been measured or the time is up. A
    /// directory has at most one pending measurement, so that a hung disk accumulates no work.
    package static func refresh(
        _ directories: [LogDirectoryHandle], of node: Node, on loop: any EventLoop,
        then done: @escaping () -> Void
    ) {
        let due = directories.filter { !$0.isOffline && node.health.beginMeasurement(of: $0.path) }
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
            directory.background.perform { [path = directory.path, now = loop.now] in
                measure(path, of: node, at: now)
                measured.post { $0() }
            }
        }
    }

    private static func measure(_ path: String, of node: Node, at now: Instant) {
        let fileSystem = node.world.fileSystem
        do throws(FileError) {
            let bytes = (
                total: try fileSystem.totalBytes(at: path), free: try fileSystem.freeBytes(at: path)
            )
            let inodes = try fileSystem.inodeCounts(at: path).map {
                (total: $0.total, free: $0.free)
            }
            node.health.endMeasurement(of: path, bytes: bytes, inodes: inodes, at: now)
        } catch {
            node.health.endMeasurement(of: path, bytes: nil, inodes: nil, at: now)
            node.log.write(
                .warn, "freeSpaceCheckFailed", peer: path, ["directory": path, "cause": error])
        }
    }
}

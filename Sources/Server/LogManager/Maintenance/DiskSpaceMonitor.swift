internal import LogStorage
internal import Ports
internal import ServerCore
internal import Telemetry

/// A monitor for log directories whose disk is full. Every second, until space is available, it runs retention and
/// measures the free space. Runs on the metadata loop.
final class DiskSpaceMonitor {
    static let interval = Duration.seconds(1)

    private let node: Node
    private let directories: [LockedLogDirectory]
    private let shards: [LoopBound<any LogMaintainer>]
    private let gauge: Gauge

    init(node: Node, directories: [LockedLogDirectory], shards: [LoopBound<any LogMaintainer>]) {
        self.node = node
        self.directories = directories
        self.shards = shards
        gauge = node.metrics.gauge(MetricCatalog.fullDirectories)
    }

    func check() {
        let full = directories.map(\.handle).filter { $0.isFull && !$0.isOffline }
        gauge.set(Int64(full.count))
        guard !full.isEmpty else { return }
        for shard in shards { shard.post { $0.begin(.retention) } }
        for handle in full { measure(handle) }
    }

    /// Measures free space on the directory's background thread, so that a hung disk does not block the loop.
    private func measure(_ handle: LogDirectoryHandle) {
        let (fileSystem, log) = (node.world.fileSystem, node.log)
        handle.background.perform {
            do throws(FileError) {
                guard try handle.recheckFreeSpace(on: fileSystem) else { return }
                log.info("diskSpaceAvailable", ["directory": handle.path])
            } catch {
                log.write(
                    .warn, "freeSpaceCheckFailed", peer: handle.path,
                    ["directory": handle.path, "cause": error])
            }
        }
    }
}

internal import LogStorage
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry

/// A monitor that measures the free bytes and inodes of each log directory every second. It makes the shards free space
/// in a directory that is low on either resource, and reopens a full directory for writes. Runs on the metadata loop.
final class DiskSpaceMonitor {
    static let interval = Duration.seconds(1)
    /// The number of checks between two retention passes while a directory is low on space. A full directory causes a
    /// pass in every check.
    private static let checksPerRetentionPass = 10

    private let node: Node
    private let directories: [LogDirectoryHandle]
    private let shards: [LoopBound<any LogMaintainer>]
    private let gauge: Gauge
    /// The directories whose background thread has yet to finish a measurement.
    private var measuring: Set<DirectoryID> = []
    /// The number of consecutive checks in which a directory was low on space.
    private var lowCheckCount = 0

    init(node: Node, directories: [LockedLogDirectory], shards: [LoopBound<any LogMaintainer>]) {
        self.node = node
        self.directories = directories.map(\.handle)
        self.shards = shards
        gauge = node.metrics.gauge(MetricCatalog.fullDirectories)
    }

    func check() {
        let online = directories.filter { !$0.isOffline }
        let fullCount = online.count(where: \.isFull)
        gauge.set(Int64(fullCount))
        if online.contains(where: \.isLowOnSpace) {
            let runsRetention = fullCount > 0 || lowCheckCount % Self.checksPerRetentionPass == 0
            lowCheckCount += 1
            for shard in shards {
                shard.post { shard in
                    shard.endDeleteDelays()
                    if runsRetention { shard.begin(.retention) }
                }
            }
        } else {
            lowCheckCount = 0
        }
        // Start a journal round in each full directory. The files of a deleted log stay open until a round has synced
        // them, and their space becomes free only when they are closed.
        for handle in online where handle.isFull {
            handle.journal?.requestRound(on: node.world.metadataLoop)
        }
        for handle in online where measuring.insert(handle.id).inserted { measure(handle) }
    }

    /// Opens a journal that could not be opened at startup because the disk was full. If this attempt fails, commits in
    /// the directory continue to sync their segments.
    private static func openJournal(of handle: LogDirectoryHandle, _ node: Node) {
        do throws(LogError) {
            try handle.openJournal(node)
        } catch {
            node.log.error("journalOpenFailed", ["directory": handle.path, "cause": error])
        }
    }

    /// Measures free space on the directory's background thread, so that a hung disk does not block the loop.
    private func measure(_ handle: LogDirectoryHandle) {
        let (node, fileSystem, log) = (node, node.world.fileSystem, node.log)
        let me = LoopBound(self, on: node.world.metadataLoop)
        handle.background.perform {
            defer { me.post { _ = $0.measuring.remove(handle.id) } }
            do throws(FileError) {
                guard try handle.recheckFreeSpace(on: fileSystem) else { return }
                log.info("diskSpaceAvailable", ["directory": handle.path])
                Self.openJournal(of: handle, node)
            } catch {
                log.write(
                    .warn, "freeSpaceCheckFailed", peer: handle.path,
                    ["directory": handle.path, "cause": error])
            }
        }
    }
}

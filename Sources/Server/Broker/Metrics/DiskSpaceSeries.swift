internal import LogManager
internal import LogStorage
internal import Ports
internal import ServerCore
internal import Telemetry

/// The builder of the series for the size, the free space and the journal of the log directories. Confined to the
/// collector's loop.
///
/// Each directory is measured on its background thread, because a failing disk can block the call. A scrape starts a
/// measurement and reports the latest completed one.
final class DiskSpaceSeries {
    private let node: Node
    private let directories: [LogDirectoryHandle]
    private let loop: any EventLoop
    private var latest: [String: [MetricSample]] = [:]
    private var measuring: Set<String> = []

    init(node: Node, directories: [LogDirectoryHandle], on loop: any EventLoop) {
        self.node = node
        self.directories = directories
        self.loop = loop
    }

    var samples: [MetricSample] {
        directories.filter { !$0.isOffline }.flatMap { directory in
            let live = Int64(directory.journal?.liveBytes ?? 0)
            return (latest[directory.path] ?? [])
                + [MetricSample(MetricCatalog.journalLiveBytes, [directory.path], live)]
        }
    }

    /// Starts to measure the directories whose previous measurement has completed.
    func refresh() {
        let bound = LoopBound(self, on: loop)
        for directory in directories
        where !directory.isOffline && measuring.insert(directory.path).inserted {
            directory.background.perform { [node, path = directory.path] in
                let samples = Self.measure(path, node)
                bound.post { series in
                    series.measuring.remove(path)
                    series.latest[path] = samples
                }
            }
        }
    }

    private static func measure(_ path: String, _ node: Node) -> [MetricSample] {
        let fileSystem = node.world.fileSystem
        do throws(FileError) {
            let usage = try FileSystemUsage(at: path, on: fileSystem)
            let bytes = [
                MetricSample(MetricCatalog.directoryFreeBytes, [path], usage.freeBytes),
                MetricSample(MetricCatalog.directoryTotalBytes, [path], usage.totalBytes),
            ]
            guard let inodes = usage.inodes else { return bytes }
            return bytes + [
                MetricSample(MetricCatalog.directoryFreeInodes, [path], inodes.free),
                MetricSample(MetricCatalog.directoryTotalInodes, [path], inodes.total),
            ]
        } catch {
            node.log.write(
                .warn, "freeSpaceCheckFailed", peer: path, ["directory": path, "cause": error])
            return []
        }
    }
}

internal import Health
internal import LogDirectories
internal import LogManager
internal import LogStorage
internal import Model
internal import ServerCore
internal import Telemetry

/// The builder of the metric samples for each log directory's total space, free space and journal size. It reports the
/// latest measurements of the `DiskSpaceMonitor`.
struct DiskSpaceSeries {
    let node: Node
    let directories: [LogDirectoryHandle]

    func samples(at now: Instant) -> [MetricSample] {
        directories.filter { !$0.isOffline }.flatMap { directory -> [MetricSample] in
            let measured = node.health.directory(at: directory.path, now: now)
            let values: [(MetricDefinition, Int64?)] = [
                (MetricCatalog.directoryFreeBytes, measured.bytes?.free),
                (MetricCatalog.directoryTotalBytes, measured.bytes?.total),
                (MetricCatalog.directoryFreeInodes, measured.inodes?.free),
                (MetricCatalog.directoryTotalInodes, measured.inodes?.total),
                (MetricCatalog.journalLiveBytes, Int64(directory.journal?.liveBytes ?? 0)),
            ]
            return values.compactMap { metric, value in
                value.map { MetricSample(metric, [directory.path], $0) }
            }
        }
    }
}

internal import LogManager
internal import LogStorage
internal import Model
internal import Telemetry

/// The metrics of one event loop's log cleaner.
struct CleanerMetrics {
    private let dirtiest: Gauge
    private let longest: Gauge
    private let uncleanable: [DirectoryID: Gauge]
    /// The highest dirty ratio and the longest compaction delay in each directory.
    private var dirtinessByDirectory: [DirectoryID: (ratio: Double, delay: Duration)] = [:]
    private let recopied: Gauge
    private let slowest: Gauge
    private let runs: Histogram
    private let read: Counter
    private let written: Counter

    init(registry: Metrics, directories: [LogDirectoryHandle]) {
        dirtiest = registry.gauge(MetricCatalog.maxDirtyPercent)
        longest = registry.gauge(MetricCatalog.maxCompactionDelay)
        let cells = directories.map { directory in
            (directory.id, registry.gauge(MetricCatalog.uncleanablePartitions, directory.path))
        }
        uncleanable = Dictionary(cells) { first, _ in first }
        recopied = registry.gauge(MetricCatalog.cleanerRecopyPercent)
        slowest = registry.gauge(MetricCatalog.maxCleanTime)
        runs = registry.histogram(MetricCatalog.cleanings)
        read = registry.counter(MetricCatalog.cleanerBytes, "read")
        written = registry.counter(MetricCatalog.cleanerBytes, "written")
    }

    mutating func recordCheck(
        in directory: DirectoryID, dirtiest ratio: Double, longest delay: Duration,
        uncleanable count: Int
    ) {
        dirtinessByDirectory[directory] = (ratio, delay)
        dirtiest.set(Int64((dirtinessByDirectory.values.map(\.ratio).max() ?? 0) * 100))
        longest.set((dirtinessByDirectory.values.map(\.delay).max() ?? .zero).inMilliseconds / 1000)
        uncleanable[directory]?.set(Int64(count))
    }

    func recordCompaction(_ outcome: CleanerStats, took: Duration, at now: Instant) {
        runs.record(took, at: now)
        slowest.set(took.inMilliseconds / 1000)
        read.add(Int64(outcome.bytesRead))
        written.add(Int64(outcome.bytesWritten))
        recopied.set(Int64(outcome.bytesWritten * 100 / max(outcome.bytesRead, 1)))
    }
}

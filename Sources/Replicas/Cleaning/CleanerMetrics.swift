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
    private var needs: [DirectoryID: (ratio: Double, delay: Duration)] = [:]
    private let recopied: Gauge
    private let slowest: Gauge
    private let runs: Histogram
    private let read: Counter
    private let written: Counter

    init(registry: Metrics, directories: [LogDirectoryHandle]) {
        dirtiest = registry.gauge(Catalogue.maxDirtyPercent)
        longest = registry.gauge(Catalogue.maxCompactionDelay)
        let cells = directories.map { directory in
            (directory.id, registry.gauge(Catalogue.uncleanablePartitions, directory.path))
        }
        uncleanable = Dictionary(cells) { first, _ in first }
        recopied = registry.gauge(Catalogue.cleanerRecopyPercent)
        slowest = registry.gauge(Catalogue.maxCleanTime)
        runs = registry.histogram(Catalogue.cleanings)
        read = registry.counter(Catalogue.cleanerBytes, "read")
        written = registry.counter(Catalogue.cleanerBytes, "written")
    }

    mutating func looked(
        in directory: DirectoryID, dirtiest ratio: Double, longest delay: Duration,
        uncleanable count: Int
    ) {
        needs[directory] = (ratio, delay)
        dirtiest.set(Int64((needs.values.map(\.ratio).max() ?? 0) * 100))
        longest.set((needs.values.map(\.delay).max() ?? .zero).inMilliseconds / 1000)
        uncleanable[directory]?.set(Int64(count))
    }

    func cleaned(_ outcome: CleaningOutcome, took: Duration, at now: Instant) {
        runs.record(took, at: now)
        slowest.set(took.inMilliseconds / 1000)
        read.add(Int64(outcome.bytesRead))
        written.add(Int64(outcome.bytesWritten))
        recopied.set(Int64(outcome.bytesWritten * 100 / max(outcome.bytesRead, 1)))
    }
}

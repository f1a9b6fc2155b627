public import Model
private import Synchronization

/// A node's metrics registry. Each event loop registers its own cells (counters, gauges and histograms) once and
/// updates them directly. The scrape handler takes a snapshot of all cells and may add computed samples.
///
/// Cells with the same metric and labels form one series. Registering, retiring and reading take the registry's lock,
/// but updating a cell does not.
public final class Metrics: Sendable {
    /// The maximum number of exported metric series per node. Series beyond this limit can be updated but are not
    /// exported.
    public static let seriesMax = 200_000

    private struct SeriesKey: Hashable {
        let name: String
        let labels: [String]
    }

    private struct Series {
        let metric: MetricDefinition
        let labels: [String]
        /// The sum of the final values of counters that were unregistered. It is kept so that the series never
        /// decreases.
        var retired: Int64 = 0
        var counters: [Counter] = []
        var gauges: [Gauge] = []
        var histograms: [Histogram] = []
    }

    private let series = Mutex<[SeriesKey: Series]>([:])
    private let relayedSamples = Mutex<[MetricSample]>([])

    public init() {}

    /// Registers and returns a new counter for `metric` with the given label values.
    public func counter(_ metric: MetricDefinition, _ labels: String...) -> Counter {
        let cell = Counter()
        update(metric, .counter, labels) { $0.counters.append(cell) }
        return cell
    }

    /// Adds an existing counter to another series, such as a total that is exported next to the per-label series.
    public func addToSeries(_ cell: Counter, _ metric: MetricDefinition, _ labels: String...) {
        update(metric, .counter, labels) { $0.counters.append(cell) }
    }

    /// Registers and returns a new gauge for `metric` (a gauge or maximum) with the given label values.
    public func gauge(_ metric: MetricDefinition, _ labels: String...) -> Gauge {
        let cell = Gauge()
        update(metric, .gauge, labels) { $0.gauges.append(cell) }
        return cell
    }

    /// Registers and returns a new histogram for the summary `metric` with the given label values.
    public func histogram(_ metric: MetricDefinition, _ labels: String...) -> Histogram {
        let cell = Histogram()
        update(metric, .histogram, labels) { $0.histograms.append(cell) }
        return cell
    }

    /// Adds an existing histogram to another series.
    public func addToSeries(_ cell: Histogram, _ metric: MetricDefinition, _ labels: String...) {
        update(metric, .histogram, labels) { $0.histograms.append(cell) }
    }

    /// Unregisters a counter and keeps its count in the series.
    public func unregister(_ counter: Counter, of metric: MetricDefinition, _ labels: String...) {
        update(metric, .counter, labels) { series in
            guard let index = series.counters.firstIndex(where: { $0 === counter }) else { return }
            series.counters.remove(at: index)
            series.retired += counter.value
        }
    }

    /// Unregisters a counter and drops its count, as for a deleted topic. A series without counters is removed.
    public func remove(_ counter: Counter, of metric: MetricDefinition, _ labels: String...) {
        let key = SeriesKey(name: metric.name, labels: labels)
        series.withLock { table in
            table[key]?.counters.removeAll { $0 === counter }
            if table[key]?.counters.isEmpty == true { table[key] = nil }
        }
    }

    /// Unregisters a gauge. A series without gauges is removed.
    public func unregister(_ gauge: Gauge, of metric: MetricDefinition, _ labels: String...) {
        update(metric, .gauge, labels) { $0.gauges.removeAll { $0 === gauge } }
        let key = SeriesKey(name: metric.name, labels: labels)
        series.withLock { if $0[key]?.gauges.isEmpty == true { $0[key] = nil } }
    }

    /// Removes a series and all its counters, gauges and histograms, for example when its topic or listener is deleted.
    public func remove(_ metric: MetricDefinition, _ labels: String...) {
        let key = SeriesKey(name: metric.name, labels: labels)
        series.withLock { $0[key] = nil }
    }

    private func update(
        _ metric: MetricDefinition, _ cell: MetricDefinition.InstrumentKind, _ labels: [String],
        _ change: (inout Series) -> Void
    ) {
        precondition(metric.kind.cell == cell, "\(metric.name) is a different kind of metric")
        precondition(
            labels.count <= metric.labels.count, "\(metric.name) was given too many labels")
        let key = SeriesKey(name: metric.name, labels: labels)
        series.withLock { table in
            guard table[key] != nil || table.count < Self.seriesMax else { return }
            change(&table[key, default: Series(metric: metric, labels: labels)])
        }
    }

    /// Replaces the samples that another process has reported. Every snapshot includes them.
    public func setRelayedSamples(_ samples: [MetricSample]) {
        relayedSamples.withLock { $0 = samples }
    }

    /// Returns the current value of every series in unspecified order. `PrometheusEncoder` sorts them.
    public func snapshot(at now: Instant) -> [MetricSample] {
        let all = series.withLock { Array($0.values) }
        let own = all.map { series in
            MetricSample(series.metric, series.labels, Self.value(of: series, at: now))
        }
        return own + relayedSamples.withLock { $0 }
    }

    private static func value(of series: Series, at now: Instant) -> MetricSample.Value {
        switch series.metric.kind {
        case .counter:
            .integer(series.counters.reduce(series.retired) { $0 &+ $1.value })
        case .gauge: .integer(series.gauges.reduce(0) { $0 &+ $1.value })
        case .maximum: .integer(series.gauges.map(\.value).max() ?? 0)
        case .summary(let scale):
            .summary(
                series.histograms.reduce(into: HistogramSummary()) {
                    $0.merge($1.summary(at: now))
                },
                scale: scale)
        }
    }
}

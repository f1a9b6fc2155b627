internal import Model
internal import Telemetry

/// The builder of the series that are derived from others: Kafka's recent rates and averages, and the second names
/// under which Strimzi's dashboards query some metrics.
///
/// A rate covers the time since the latest scrape that is at least `window` old, or since the node started if there is
/// none. Nothing is sampled between scrapes.
struct DerivedSeries {
    /// The shortest time that a rate covers. It is Kafka's default `metrics.sample.window.ms`.
    static let window = Duration.seconds(30)
    /// The minimum time between retained readings, which limits their number.
    private static let step = Duration.seconds(5)

    /// The cumulative values at one time.
    private struct Reading {
        let time: Instant
        var busyTime = Duration.zero
        var appendedRecords = 0.0
        var fetchedRecords = 0.0
        var commits = 0.0
        var commitMilliseconds = 0.0
    }

    private var baseline: Reading
    /// The readings after `baseline`, oldest first.
    private var recent: [Reading] = []

    init(startedAt time: Instant) { baseline = Reading(time: time) }

    /// Returns the derived series.
    ///
    /// - Parameters:
    ///   - registered: The snapshot of the node's metrics registry.
    ///   - busyTime: The mean of the data loops' cumulative busy times.
    mutating func samples(
        from registered: [MetricSample], busyTime: Duration, at now: Instant
    ) -> [MetricSample] {
        var reading = Reading(time: now, busyTime: busyTime)
        var samples: [MetricSample] = []
        for sample in registered {
            switch (sample.metric.name, sample.value) {
            case (MetricCatalog.raftState.name, let value):
                samples.append(MetricSample(MetricCatalog.raftCurrentState, sample.labels, value))
            case (MetricCatalog.connections.name, let value):
                samples.append(
                    MetricSample(MetricCatalog.connectionsForStrimzi, sample.labels, value))
            case (MetricCatalog.raftAppendedRecords.name, .integer(let count)):
                reading.appendedRecords = Double(count)
            case (MetricCatalog.raftFetchedRecords.name, .integer(let count)):
                reading.fetchedRecords = Double(count)
            case (MetricCatalog.raftCommitLatency.name, .summary(let summary, let scale)):
                reading.commits = Double(summary.count)
                reading.commitMilliseconds = summary.sum * scale
            default: break
            }
        }
        while let oldest = recent.first, now - oldest.time >= Self.window {
            baseline = recent.removeFirst()
        }
        if now - (recent.last ?? baseline).time >= Self.step { recent.append(reading) }
        return samples + Self.rates(from: baseline, to: reading)
    }

    private static func rates(from start: Reading, to end: Reading) -> [MetricSample] {
        let elapsed = max(end.time - start.time, .milliseconds(1))
        let seconds = elapsed / .seconds(1)
        let idle = min(max(1 - (end.busyTime - start.busyTime) / elapsed, 0), 1)
        // Without commits the quotient is NaN, which Kafka also reports.
        let latency =
            (end.commitMilliseconds - start.commitMilliseconds) / (end.commits - start.commits)
        let values: [(MetricDefinition, Double)] = [
            (MetricCatalog.networkIdle, idle),
            (MetricCatalog.requestHandlerIdle, idle),
            (MetricCatalog.raftAppendRate, (end.appendedRecords - start.appendedRecords) / seconds),
            (MetricCatalog.raftFetchRate, (end.fetchedRecords - start.fetchedRecords) / seconds),
            (MetricCatalog.raftCommitLatencyAverage, latency),
        ]
        return values.map { MetricSample($0, [], .real($1)) }
    }
}

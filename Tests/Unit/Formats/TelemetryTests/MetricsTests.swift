import Bytes
import Model
import Testing

@testable import Telemetry

@Suite("Metrics")
struct MetricsTests {
    private let now = Instant(nanoseconds: 0)

    private func text(_ metrics: Metrics, _ extra: [MetricSample] = []) -> String {
        PrometheusEncoder.render(metrics.snapshot(at: now) + extra).utf8 ?? ""
    }

    @Test func `counters with the same labels are summed into one series`() {
        let metrics = Metrics()
        let first = metrics.counter(MetricCatalog.bytesIn, "orders")
        let second = metrics.counter(MetricCatalog.bytesIn, "orders")
        first.add(3)
        second.add(4)
        #expect(
            text(metrics) == """
                # HELP kafka_server_brokertopicmetrics_bytesin_total Bytes that clients wrote.
                # TYPE kafka_server_brokertopicmetrics_bytesin_total counter
                kafka_server_brokertopicmetrics_bytesin_total{topic="orders"} 7

                """)
    }

    @Test func `a metric series keeps its total when a counter is unregistered`() {
        let metrics = Metrics()
        let cell = metrics.counter(MetricCatalog.isrShrinks)
        cell.add(5)
        metrics.unregister(cell, of: MetricCatalog.isrShrinks)
        metrics.counter(MetricCatalog.isrShrinks).add(1)
        #expect(text(metrics).contains("isrshrinks_total 6\n"))
    }

    @Test func `a lag metric with several gauges reports their maximum instead of their sum`() {
        let metrics = Metrics()
        metrics.gauge(MetricCatalog.fetcherMaxLag, "Replica").set(7)
        metrics.gauge(MetricCatalog.fetcherMaxLag, "Replica").set(9)
        #expect(text(metrics).contains("maxlag{clientId=\"Replica\"} 9\n"))
    }

    @Test func `a removed metric series is no longer exported`() {
        let metrics = Metrics()
        metrics.gauge(MetricCatalog.logSize, "orders", "0").set(7)
        metrics.remove(MetricCatalog.logSize, "orders", "0")
        #expect(text(metrics).isEmpty)
    }

    @Test func `exported series are grouped by metric and sorted by label`() {
        let metrics = Metrics()
        metrics.counter(MetricCatalog.bytesIn, "b").add(1)
        metrics.counter(MetricCatalog.bytesOut).add(1)
        metrics.counter(MetricCatalog.bytesIn, "a").add(1)
        let extra = [MetricSample(MetricCatalog.bytesIn, ["c"], 1)]
        let lines = text(metrics, extra).split(separator: "\n").filter { !$0.hasPrefix("#") }
        #expect(
            lines.map { $0.split(separator: "_").last } == [
                "total{topic=\"a\"} 1", "total{topic=\"b\"} 1", "total{topic=\"c\"} 1", "total 1",
            ])
    }

    @Test func `special characters in metric label values are escaped`() {
        let sample = MetricSample(MetricCatalog.fetcherMaxLag, ["a\"b\\c\nd"], 1)
        #expect(
            (PrometheusEncoder.render([sample]).utf8 ?? "").contains(#"{clientId="a\"b\\c\nd"} 1"#))
    }

    @Test func `durations are exported in milliseconds, as in Kafka`() {
        let metrics = Metrics()
        metrics.histogram(MetricCatalog.flushes).record(.milliseconds(8), at: now)
        let text = text(metrics)
        #expect(text.contains("logflushrateandtimems_count 1\n"))
        #expect(text.contains("logflushrateandtimems_sum 8.0\n"))
        #expect(text.contains("logflushrateandtimems{quantile=\"0.999\"} 8."))
    }

    @Test func `metric names are unique and follow the Prometheus naming rules`() {
        var names: Set<String> = []
        for metric in MetricCatalog.all {
            #expect(names.insert(metric.name).inserted, "\(metric.name)")
            #expect(
                metric.name.utf8.allSatisfy {
                    ($0 >= 97 && $0 <= 122) || ($0 >= 48 && $0 <= 57) || $0 == 95
                })
            #expect(metric.help.hasSuffix("."), "\(metric.name)")
            guard case .counter = metric.kind else { continue }
            // Metrics derived from Kafka's client-style MBeans keep their `_count` suffix.
            #expect(metric.name.hasSuffix("_total") || metric.name.hasSuffix("_count"))
        }
    }

    @Test func `process metrics use the standard Prometheus names`() {
        let stats = ProcessStats(
            cpuSeconds: 1.5, residentBytes: 2, openFiles: 3, openFilesMax: 4, startTime: 5)
        let text = PrometheusEncoder.render(stats.samples).utf8 ?? ""
        #expect(text.contains("process_cpu_seconds_total 1.5\n"))
        #expect(text.contains("process_open_fds 3\n"))
    }
}

@Suite("Histogram")
struct HistogramTests {
    @Test func `histogram quantiles are accurate to within 6.25 percent`() {
        let histogram = Histogram()
        for value in 1...10_000 { histogram.record(Int64(value), at: .zero) }
        let summary = histogram.summary(at: .zero)
        #expect(summary.count == 10_000)
        for (quantile, exact) in [(0.5, 5000.0), (0.99, 9900.0), (0.999, 9990.0)] {
            let found = Double(summary.quantile(quantile))
            #expect(found >= exact && found <= exact * 1.0625, "\(quantile): \(found)")
        }
    }

    @Test func `a histogram handles the maximum value and negative values`() {
        let histogram = Histogram()
        histogram.record(.max, at: .zero)
        histogram.record(-1, at: .zero)
        #expect(histogram.summary(at: .zero).quantile(1) == .max)
        #expect(histogram.summary(at: .zero).quantile(0.5) == 0)
    }

    @Test func `old values expire from histogram quantiles but stay in the count`() {
        let histogram = Histogram()
        histogram.record(1000, at: .zero)
        let later = Instant.zero + .seconds(61)
        histogram.record(1, at: later)
        #expect(histogram.summary(at: later).quantile(1) >= 1000)
        let muchLater = later + .seconds(125)
        #expect(histogram.summary(at: muchLater).quantile(1) == 0)
        #expect(histogram.summary(at: muchLater).count == 2)
    }
}

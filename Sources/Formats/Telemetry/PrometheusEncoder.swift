public import Bytes
internal import TextFormats

/// An encoder of the samples of `Metrics` in the Prometheus text format.
public enum PrometheusEncoder {
    /// The Content-Type of the output of `render`.
    public static let contentType = PrometheusWriter.contentType

    /// Renders the samples sorted by metric name and labels, so that two scrapes can be compared line by line.
    public static func render(_ samples: [MetricSample]) -> SharedBytes {
        var page = PrometheusWriter(capacity: 256 + samples.count * 96)
        // A page can have 100,000 samples but few metrics, so grouping by name saves most comparisons.
        let byName = Dictionary(grouping: samples.indices) { samples[$0].metric.name }
        for (name, indices) in byName.sorted(by: { $0.key < $1.key }) {
            let metric = samples[indices[0]].metric
            switch metric.kind {
            case .counter: page.begin(name, .counter, metric.help)
            case .gauge, .maximum: page.begin(name, .gauge, metric.help)
            case .summary: page.begin(name, .summary, metric.help)
            }
            let sorted = indices.sorted {
                samples[$0].labels.lexicographicallyPrecedes(samples[$1].labels)
            }
            for index in sorted { add(samples[index], to: &page) }
        }
        return page.finish()
    }

    private static func add(_ sample: MetricSample, to page: inout PrometheusWriter) {
        let labels = zip(sample.metric.labels, sample.labels).map { (name: $0, value: $1) }
        switch sample.value {
        case .integer(let value): page.add(value, labels: labels)
        case .real(let value): page.add(value, labels: labels)
        case .summary(let summary, let scale):
            for quantile in HistogramSummary.quantiles {
                let value = Double(summary.quantile(quantile)) * scale
                page.add(value, labels: labels + [("quantile", "\(quantile)")])
            }
            page.add(summary.sum * scale, labels: labels, suffix: "_sum")
            page.add(summary.count, labels: labels, suffix: "_count")
        }
    }
}

/// The definition of a metric in `MetricCatalog`: its name, kind, labels and help text.
public struct MetricDefinition: Sendable {
    public enum Kind: Sendable {
        /// A value that only increases during the lifetime of the process.
        case counter
        /// A value that can increase or decrease. The values from all event loops are summed.
        case gauge
        /// A gauge that reports the maximum over all event loops instead of the sum, as used for lag.
        case maximum
        /// A count, a sum and quantiles of recent values. The sum and quantiles are multiplied by `scale`.
        case summary(scale: Double)

        /// The kind of instrument (counter, gauge or histogram) that records this kind of metric.
        var cell: InstrumentKind {
            switch self {
            case .counter: .counter
            case .gauge, .maximum: .gauge
            case .summary: .histogram
            }
        }
    }

    enum InstrumentKind {
        case counter, gauge, histogram
    }

    public let name: String
    public let kind: Kind
    /// The label names, in the order in which their values are passed. A series may omit trailing labels.
    public let labels: [String]
    public let help: String

    init(_ name: String, _ kind: Kind, labels: [String] = [], _ help: String) {
        self.name = name
        self.kind = kind
        self.labels = labels
        self.help = help
    }
}

/// The value of one metric series at scrape time.
public struct MetricSample: Sendable {
    public enum Value: Sendable {
        case integer(Int64)
        case real(Double)
        case summary(HistogramSummary, scale: Double)
    }

    public let metric: MetricDefinition
    /// The label values, in the order of the definition's labels. Trailing labels may be omitted.
    public let labels: [String]
    public let value: Value

    /// Creates a gauge or counter sample whose value is computed at scrape time.
    public init(_ metric: MetricDefinition, _ labels: [String] = [], _ value: Int64) {
        self.init(metric, labels, .integer(value))
    }

    public init(_ metric: MetricDefinition, _ labels: [String] = [], _ value: Value) {
        precondition(
            labels.count <= metric.labels.count, "\(metric.name) was given too many labels")
        self.metric = metric
        self.labels = labels
        self.value = value
    }
}

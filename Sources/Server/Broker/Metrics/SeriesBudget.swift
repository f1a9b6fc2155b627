internal import Configuration
internal import Telemetry

/// The settings that limit the number of series in a scrape.
struct SeriesLimits: Sendable {
    static let partitionsName = "metrics.partition.max.series"
    static let consumerLagName = "metrics.consumer.lag.max.series"

    let partitions: Int
    let consumerLag: Int

    init(_ settings: BrokerSettings) {
        partitions = settings.int(Self.partitionsName)
        consumerLag = settings.int(Self.consumerLagName)
    }
}

/// The accounting of one series limit during one scrape.
struct SeriesBudget {
    private let setting: String
    private let isEnabled: Bool
    private var remaining: Int
    private var dropped = 0

    init(_ setting: String, limit: Int) {
        self.setting = setting
        isEnabled = limit > 0
        remaining = limit
    }

    /// Returns true if all of `count` series fit, and otherwise counts them as dropped.
    ///
    /// - Parameter weight: The number of ordinary series that each of these counts as.
    mutating func admit(_ count: Int, weight: Int = 1) -> Bool {
        guard count * weight <= remaining else {
            // Series that the operator has turned off are not missing.
            if isEnabled { dropped += count }
            return false
        }
        remaining -= count * weight
        return true
    }

    var droppedSample: MetricSample {
        MetricSample(MetricCatalog.droppedSeries, [setting], Int64(dropped))
    }
}

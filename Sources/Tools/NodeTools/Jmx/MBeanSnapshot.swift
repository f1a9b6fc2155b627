internal import Model
internal import ToolKit

/// A view of a node's metrics as Kafka's MBeans. Attribute values are formatted as Java prints them.
struct MBeanSnapshot {
    private(set) var attributes: [MBeanName: [String: String]] = [:]
    /// The event count of each MBean that has rate attributes.
    private var counts: [MBeanName: Double] = [:]
    /// The `_sum` value of each Prometheus summary, kept until the `_count` line is parsed and the mean can be
    /// computed.
    private var sums: [MBeanName: Double] = [:]
    /// The names of the Prometheus summaries whose quantiles have been parsed. Their `_sum` and `_count` lines come
    /// later.
    private var summaries: Set<String> = []
    private let page: MetricsScrape
    /// The node's start time, in seconds since the Unix epoch.
    private var startTime: Double?

    /// The rate attributes, with their time windows. Computing them requires at least two scrapes.
    static let movingRates: [(name: String, span: Duration)] = [
        ("OneMinuteRate", .seconds(60)), ("FiveMinuteRate", .seconds(300)),
        ("FifteenMinuteRate", .seconds(900)),
    ]

    /// Converts one scrape of a node's metrics to MBeans.
    ///
    /// - Parameter history: The earlier scrapes. This initializer adds the counts of `page` to it.
    init(_ page: MetricsScrape, _ history: inout RateHistory) {
        self.page = page
        for line in page.lines { ingest(line) }
        history.add(counts, at: page.instant)
        for (bean, count) in counts { addRates(to: bean, count, history) }
    }

    private mutating func ingest(_ line: MetricLine) {
        if line.name == "process_start_time_seconds" { startTime = Double(line.value) }
        if MBeanCatalogue.secondNames.contains(line.name) { return }
        if let row = MBeanCatalogue.byMetric[line.name] {
            ingest(line, row)
        } else if let type = MBeanCatalogue.types.first(where: { line.name.hasPrefix($0.prefix) }) {
            ingestAttribute(line, type)
        } else if line.name.hasSuffix("_count") || line.name.hasSuffix("_sum"),
            let end = line.name.lastIndex(of: "_"),
            let row = MBeanCatalogue.byMetric[String(line.name[..<end])]
        {
            ingestTotal(line, row, isCount: line.name.hasSuffix("_count"))
        }
    }

    private mutating func set(_ bean: MBeanName, _ attribute: String, _ value: String) {
        attributes[bean, default: [:]][attribute] = value
    }

    private mutating func ingest(_ line: MetricLine, _ row: MBeanCatalogue.MBeanMapping) {
        let bean = Self.bean(row, line.labels)
        switch row.metricType {
        case .gauge: set(bean, "Value", Self.number(line.value))
        case .maximum: set(bean, "Max", Self.number(line.value))
        case .text: set(Self.bean(row, []), "Value", line.labels.first?.value ?? "")
        case .meter(let event):
            let count = Double(line.value) ?? 0
            add(count, to: bean, event)
            // Kafka has an aggregate MBean for all topics in addition to the per-topic MBeans.
            if row.type == "BrokerTopicMetrics", !line.labels.isEmpty {
                add(count, to: Self.bean(row, []), event)
            }
        case .histogram, .timer:
            guard let quantile = line.labels.last, quantile.key == "quantile" else { return }
            // Quantile 0.5 becomes `50thPercentile`, and 0.999 becomes `999thPercentile`.
            var digits = String(quantile.value.dropFirst(2))
            if digits.count == 1 { digits += "0" }
            set(
                Self.bean(row, Array(line.labels.dropLast())), "\(digits)thPercentile",
                TextFormatting.javaDoubleString(Double(line.value) ?? 0))
        }
    }

    private mutating func add(_ count: Double, to bean: MBeanName, _ event: String) {
        counts[bean, default: 0] += count
        set(bean, "Count", "\(Int64(counts[bean] ?? 0))")
        set(bean, "EventType", event)
        set(bean, "RateUnit", "SECONDS")
    }

    private mutating func ingestTotal(
        _ line: MetricLine, _ row: MBeanCatalogue.MBeanMapping, isCount: Bool
    ) {
        let bean = Self.bean(row, line.labels)
        let total = Double(line.value) ?? 0
        guard isCount else {
            sums[bean] = total
            return
        }
        set(
            bean, "Mean", TextFormatting.javaDoubleString(total > 0 ? (sums[bean] ?? 0) / total : 0)
        )
        guard row.metricType == .timer else {
            set(bean, "Count", "\(Int64(total))")
            return
        }
        add(total, to: bean, "calls")
        set(bean, "LatencyUnit", "MILLISECONDS")
    }

    /// Converts a metric to an MBean attribute, such as `kafka_server_raftmetrics_current_leader` to `current-leader`.
    /// If the metric's name is just the type's prefix, each of its labels becomes a string attribute.
    private mutating func ingestAttribute(
        _ line: MetricLine, _ type: (type: String, prefix: String)
    ) {
        let end = line.name.dropFirst(type.prefix.count)
        func dashed(_ text: some StringProtocol) -> String {
            String(text.map { $0 == "_" ? "-" : $0 })
        }
        if end.isEmpty {
            let bean = MBeanName("kafka.server", [.init(key: "type", value: type.type)])
            for label in line.labels { set(bean, dashed(label.key), label.value) }
            return
        }
        // The quantiles, sum and count of a summary do not map to attributes.
        if line.labels.contains(where: { $0.key == "quantile" }) { summaries.insert(line.name) }
        guard end.first == "_", !summaries.contains(line.name),
            !summaries.contains(where: { line.name == $0 + "_sum" || line.name == $0 + "_count" })
        else { return }
        let bean = MBeanName(
            "kafka.server",
            [.init(key: "type", value: type.type)] + line.labels.map(Self.property))
        set(bean, dashed(end.dropFirst()), Self.number(line.value))
    }

    private static func bean(
        _ row: MBeanCatalogue.MBeanMapping, _ labels: [MBeanName.Property]
    ) -> MBeanName {
        MBeanName(
            row.domain,
            [.init(key: "type", value: row.type), .init(key: "name", value: row.name)]
                + labels.map(property))
    }

    private static func property(_ label: MBeanName.Property) -> MBeanName.Property {
        MBeanName.Property(
            key: MBeanCatalogue.keys[label.key] ?? label.key, value: MBeanName.value(label.value))
    }

    private static func number(_ text: String) -> String {
        if Int64(text) != nil { return text }
        return Double(text).map(TextFormatting.javaDoubleString) ?? text
    }

    private mutating func addRates(
        to bean: MBeanName, _ count: Double, _ history: RateHistory
    ) {
        if let startTime {
            let age = Double(page.wallTime.rawValue) / 1_000 - startTime
            set(bean, "MeanRate", TextFormatting.javaDoubleString(age > 0 ? count / age : 0))
        }
        for (name, span) in Self.movingRates {
            guard let rate = history.rate(of: bean, over: span) else { continue }
            set(bean, name, TextFormatting.javaDoubleString(rate))
        }
    }
}

/// The event counts of recent scrapes, from which the 1-, 5- and 15-minute rates are computed.
struct RateHistory {
    private struct Entry {
        let instant: Instant
        /// The event count of each MBean at one scrape, indexed by `indexByBean`. MBeans that appeared later have no
        /// element.
        let counts: [Double]
    }
    /// The index of each MBean in `Entry.counts`. Entries share this map because a large cluster has many MBeans.
    private var indexByBean: [MBeanName: Int] = [:]
    private var entries: [Entry] = []
    /// The number of retained scrapes.
    var count: Int { entries.count }

    /// The time resolution of the rate history. Scrapes at shorter intervals replace the newest entry.
    private static let step = Duration.seconds(5)
    private static let span = Duration.seconds(900)

    mutating func add(_ counts: [MBeanName: Double], at instant: Instant) {
        // Replace the newest entry if the entry before it is less than `step` old.
        if let before = entries.dropLast().last, instant - before.instant < Self.step {
            entries.removeLast()
        }
        var list = [Double](repeating: 0, count: indexByBean.count)
        for (bean, count) in counts {
            if let place = indexByBean[bean] {
                list[place] = count
            } else {
                indexByBean[bean] = list.count
                list.append(count)
            }
        }
        entries.append(Entry(instant: instant, counts: list))
        // Keep one entry that is older than the longest window, so that the history covers the whole window.
        while entries.count > 2, instant - entries[1].instant >= Self.span { entries.removeFirst() }
    }

    /// Returns the events per second over `span`, or since the first scrape if that is more recent. Returns nil if
    /// there is only one scrape.
    func rate(of bean: MBeanName, over span: Duration) -> Double? {
        guard let now = entries.last, let place = indexByBean[bean],
            let first = entries.dropLast().last(where: { now.instant - $0.instant >= span })
                ?? entries.dropLast().first
        else { return nil }
        let seconds = Double((now.instant - first.instant).inNanoseconds) / 1e9
        // An MBean that is missing from the older scrape had a count of zero.
        let before = place < first.counts.count ? first.counts[place] : 0
        return seconds > 0 ? max(0, now.counts[place] - before) / seconds : nil
    }
}

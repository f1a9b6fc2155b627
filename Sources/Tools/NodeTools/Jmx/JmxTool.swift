internal import ClientRuntime
internal import Model
internal import Platform
package import ToolKit

/// The `kafka-jmx` tool, which prints a node's metrics periodically. Kafka's `JmxTool` reads them over JMX, whereas
/// this tool scrapes the node's HTTP metrics endpoint.
package enum JmxTool: Tool {
    package static let name = "jmx"
    package static let summary = "Print a node's metrics under Kafka's JMX names."
    package static let flags = [
        Flag(
            "jmx-url", .value("url"),
            "The URL of the node's metrics endpoint. Default: \(MetricsAddress.standard)."),
        Flag(
            "object-name", .values("name"),
            "An MBean name, or a pattern with * and ?. Repeatable. Default: all."),
        Flag("attributes", .value("name,..."), "Only these attributes."),
        Flag("one-time", .optional("true"), "Print once."),
        Flag(
            "reporting-interval", .value("ms"),
            "The interval between reports. A negative value prints once. Default: 2000."),
        Flag("report-format", .value("format"), "original, properties, csv or tsv."),
        Flag(
            "date-format", .value("pattern"),
            "The timestamp format, as a SimpleDateFormat pattern. Default: epoch milliseconds."),
        Flag("wait", "Wait until all requested MBeans exist. Does not apply to patterns."),
        Flag("jmx-auth-prop", .value("user=password"), "Ignored. Metrics require no password."),
        Flag("jmx-ssl-enable", .value("false"), "Metrics are served without TLS."),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        guard arguments.value("jmx-ssl-enable")?.lowercased() != "true" else {
            throw .failed("Metrics are served without TLS. Remove --jmx-ssl-enable.")
        }
        let address = try MetricsAddress(arguments.value("jmx-url") ?? MetricsAddress.standard)
        let report = try MBeanReport(arguments)
        let reader = MetricsReader(address: address)
        try await report.run(reader, host.output)
        return ExitCode.success
    }
}

/// A `kafka-jmx` query: the selected MBeans and attributes, the reporting interval and the output format.
struct MBeanReport {
    enum Layout: String {
        /// A header line, followed by one line of values per scrape.
        case original
        case properties
        case csv
        case tsv
    }

    private let queries: [MBeanName]
    /// The attributes to print, or nil for all attributes.
    private let attributes: [String]?
    private let layout: Layout
    private let date: DatePattern?
    /// The reporting interval, or nil to print once.
    private let interval: Duration?
    private let waitsForMBeans: Bool

    /// How long to wait at startup for the node, and for the requested MBeans to appear.
    private static let timeout = ToolContext.bootstrapTimeout
    private static let retryBackoff = Duration.milliseconds(100)
    /// The delay between the first two scrapes, from which the initial moving rates are computed.
    private static let initialRateInterval = Duration.seconds(1)

    init(_ arguments: Arguments) throws(ToolFailure) {
        queries = try arguments.values("object-name").map(MBeanName.init(parsing:))
        attributes = arguments.value("attributes")?.split(separator: ",").map(String.init)
        layout = Layout(rawValue: arguments.value("report-format")?.lowercased() ?? "") ?? .original
        date = try DatePattern.parse(from: arguments)
        let length =
            try arguments.number("reporting-interval", in: .min...Int64(Int32.max)) ?? 2_000
        interval = arguments.has("one-time") || length < 0 ? nil : .milliseconds(length)
        // `--wait` does not apply to patterns, because the set of matching MBeans is unknown.
        waitsForMBeans =
            arguments.has("wait") && !queries.isEmpty && !queries.contains { $0.isPattern }
    }

    /// One attribute of one MBean, which is printed as a column or a line.
    struct Key: Hashable, CustomStringConvertible {
        let bean: MBeanName
        let attribute: String
        var description: String { "\(bean):\(attribute)" }
    }

    func run(_ reader: MetricsReader, _ output: ToolOutput) async throws(ToolFailure) {
        var history = RateHistory()
        var page = try await firstScrape(reader)
        var beans = MBeanSnapshot(page, &history)
        if waitsForMBeans { (page, beans) = try await waitForMBeans(reader, page, beans, &history) }
        if wantsRates(beans) {
            await pause(for: Self.initialRateInterval)
            page = try await next(reader)
            beans = MBeanSnapshot(page, &history)
        }
        let keys = keys(of: beans)
        guard !keys.isEmpty else {
            let list = queries.map(\.description).joined(separator: ", ")
            throw .failed("No matched attributes for the queried objects [\(list)].")
        }
        let missing = (attributes ?? []).filter { name in !keys.contains { $0.attribute == name } }
        if !missing.isEmpty {
            output.error("No selected MBean has the attributes \(missing.joined(separator: ", ")).")
        }
        if layout == .original {
            output.line(
                (["time"] + keys.map(\.description)).map { "\"\($0)\"" }.joined(separator: ","))
        }
        while true {
            for line in try lines(keys, beans, page.wallTime) { output.line(line) }
            output.flush()
            guard let interval else { return }
            let due = page.instant + interval
            await pause(for: max(.zero, due - SystemClock.monotonic()))
            page = try await next(reader)
            beans = MBeanSnapshot(page, &history)
        }
    }

    // MARK: Reading

    /// Performs the first scrape. It retries while the node is unreachable, because the node may be starting.
    private func firstScrape(_ reader: MetricsReader) async throws(ToolFailure) -> MetricsScrape {
        let began = SystemClock.monotonic()
        while true {
            let left = Self.timeout - (SystemClock.monotonic() - began)
            do { return try await reader.read(within: max(left, Self.retryBackoff)) } catch {
                guard case .unreachable(let reason) = error else {
                    throw .failed("\(reader.address): \(error.reason)")
                }
                guard left > Self.retryBackoff else {
                    throw .failed(
                        "Could not connect to JMX url \(reader.address) after "
                            + "\(Self.timeout.inMilliseconds) ms: \(reason)")
                }
                await pause(for: Self.retryBackoff)
            }
        }
    }

    private func next(_ reader: MetricsReader) async throws(ToolFailure) -> MetricsScrape {
        do { return try await reader.read(within: Self.timeout) } catch {
            throw .failed("\(reader.address): \(error.reason)")
        }
    }

    /// Scrapes repeatedly until every requested MBean exists or the timeout expires.
    private func waitForMBeans(
        _ reader: MetricsReader, _ first: MetricsScrape, _ beans: MBeanSnapshot,
        _ history: inout RateHistory
    ) async throws(ToolFailure) -> (MetricsScrape, MBeanSnapshot) {
        var (page, beans) = (first, beans)
        while true {
            let missing = queries.filter { query in
                !beans.attributes.keys.contains(where: query.matches)
            }
            if missing.isEmpty { return (page, beans) }
            guard page.instant - first.instant < Self.timeout else {
                throw .failed(
                    "Could not find all requested object names after "
                        + "\(Self.timeout.inMilliseconds) ms. Missing "
                        + missing.map(\.description).joined(separator: ","))
            }
            await pause(for: Self.retryBackoff)
            page = try await next(reader)
            beans = MBeanSnapshot(page, &history)
        }
    }

    // MARK: Selection

    private func isWanted(_ bean: MBeanName) -> Bool {
        queries.isEmpty || queries.contains { $0.matches(bean) }
    }

    /// Returns true if the output includes a moving rate, which requires a second scrape.
    private func wantsRates(_ beans: MBeanSnapshot) -> Bool {
        let rates = MBeanSnapshot.movingRates.map(\.name)
        if let attributes, !attributes.contains(where: rates.contains) { return false }
        return beans.attributes.contains { $0.value["RateUnit"] != nil && isWanted($0.key) }
    }

    /// Returns the selected attributes, sorted by name.
    func keys(of beans: MBeanSnapshot) -> [Key] {
        beans.attributes.filter { isWanted($0.key) }.flatMap { bean, values in
            values.keys.filter { attributes?.contains($0) ?? true }.map {
                Key(bean: bean, attribute: $0)
            }
        }.sorted { $0.description < $1.description }
    }

    // MARK: Printing

    /// Formats the values of one scrape.
    func lines(_ keys: [Key], _ beans: MBeanSnapshot, _ time: Timestamp) throws(ToolFailure)
        -> [String]
    {
        var cells = [("time", date?.render(time) ?? "\(time.rawValue)")]
        for key in keys {
            guard let value = beans.attributes[key.bean]?[key.attribute] else {
                throw .failed("The MBean \(key.bean) no longer exists.")
            }
            cells.append((key.description, value))
        }
        return switch layout {
        case .original: [cells.map(\.1).joined(separator: ",")]
        case .properties: cells.map { "\($0)=\($1)" }
        case .csv: cells.map { "\($0),\"\($1)\"" }
        case .tsv: cells.map { "\($0)\t\($1)" }
        }
    }
}

internal import ConnectAPI
internal import ConnectWorker
internal import IcebergFormat
internal import Model
internal import ToolKit

/// The lines that a running copy prints. It prints each change of a state once, so that the output suits a log too.
struct CopyOutput {
    private static let progressInterval = Duration.seconds(2)
    private static let summaryInterval = Duration.seconds(30)

    private let plan: CopyPlan
    private let output: ToolOutput
    private(set) var tables: [String: CopiedTable] = [:]
    private var problems: Set<String> = []
    private var nextProgress = Duration.zero
    /// The time of the next summary, or nil before the first call of `isSummaryDue`.
    private var nextSummary: Duration?

    init(_ plan: CopyPlan, to output: ToolOutput) { (self.plan, self.output) = (plan, output) }

    func line(_ text: String) { output.progress([plan.masked(text).escapingControls()]) }

    mutating func show(_ current: [String: CopiedTable]) {
        for (name, table) in current.sorted(by: { $0.key < $1.key })
        where table.state != .waiting
            && (table.state != tables[name]?.state
                || (table.hasFailed && table.reason != tables[name]?.reason))
        {
            line(
                "\(name): \(table.state.rawValue)" + (table.reason.map { ". \($0)" } ?? "")
                    + (table.hasFailed
                        ? " After you have removed the cause, run this command again." : ""))
        }
        for name in tables.keys.sorted()
        where current[name] == nil && tables[name]?.state != .waiting {
            line("\(name): dropped or excluded. Its copy stays.")
        }
        tables = current
    }

    mutating func show(_ progress: TaskProgress?, now: Duration) {
        guard let progress, progress.completed > 0, now >= nextProgress else { return }
        nextProgress = now + Self.progressInterval
        let total = progress.total.flatMap { $0 > progress.completed ? " of about \($0)" : nil }
        line("Reading the \(progress.activity): \(progress.completed)\(total ?? "") rows in all")
    }

    /// Prints the warnings and errors that were not there at the previous call.
    mutating func show(problems current: [String]) {
        for problem in current where !problems.contains(problem) {
            output.error("Warning: \(plan.masked(problem))")
        }
        problems = Set(current)
    }

    mutating func makeSummaryDue() { nextSummary = .zero }

    mutating func isSummaryDue(now: Duration) -> Bool {
        nextSummary = nextSummary ?? now + Self.summaryInterval
        return now >= nextSummary ?? now
    }

    /// - Parameter delay: The most by which the following tables are behind, or nil before they have first caught up.
    mutating func showSummary(delay: Duration?, slotBytes: Int64?, now: Duration) {
        nextSummary = now + Self.summaryInterval
        guard !tables.isEmpty || delay != nil else { return }
        let following = tables.values.count { $0.state == .following }
        let stopped = tables.values.count(where: \.hasFailed)
        let parts = [
            "\(following) of \(tables.count) tables follow the database",
            stopped > 0 ? "\(stopped) stopped" : nil,
            delay.map { "delay at most \(TextFormatting.fixed($0 / .seconds(1), 1)) s" },
            slotBytes.map { "the replication slot keeps \(TextFormatting.size($0))" },
        ]
        line(parts.compactMap { $0 }.joined(separator: ", ") + ".")
    }

    /// Prints the summary while an error keeps the connectors or the monitor from working.
    mutating func showOutage(delay: Duration?, now: Duration) {
        nextSummary = now + Self.summaryInterval
        let age = delay.map { " The tables may be \($0.components.seconds) s behind." } ?? ""
        line("The copy is interrupted by the errors above, and keeps trying.\(age)")
    }

    func showQuery(of table: TableIdentifier) {
        defer {
            line(
                "For joins, \(plan.destination.location)/martlet-\(plan.sinkName).sql has views of all tables "
                    + "as of one transaction."
            )
        }
        guard !plan.usesRESTCatalog else {
            return line("To query the copy, attach the catalog, and read a table such as \(table).")
        }
        let path = ([plan.destination.location] + table.namespace + [table.name])
            .joined(separator: "/").replacing("'", with: "''")
        output.progress([
            "Query the copy with DuckDB:", "  SELECT * FROM iceberg_scan('\(path)') LIMIT 10;",
        ])
    }

    func showFarewell(slotBytes: Int64?) {
        guard let slotBytes else { return }
        line(
            "The replication slot \(plan.name) keeps \(TextFormatting.size(slotBytes)) of write-ahead log, and grows "
                + "until the copy runs again. To end the copy for good, repeat the command with --remove."
        )
    }
}

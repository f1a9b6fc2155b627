internal import ConnectAPI
internal import ConnectVerification

/// A captured table, and the topic that receives its events after the transforms.
struct RoutedTable {
    let description: CapturedTableDescription
    let topic: String
    /// The error that prevented `TableRouter` from finding the table's topic, or nil. After such an error, `topic` is
    /// the original topic name, without any change by the transforms.
    var routingFailure: ConnectError?

    var name: String { description.name }
}

/// The component that finds the topic of each captured table, by passing a sample event through the transforms.
final class TableRouter {
    private let session: VerificationSession
    private let reader: any CapturedTableReader
    /// True once the connector's transforms have changed the topic name in the events of any table.
    private var hasReroutedTable = false
    /// True if the topic of some table is unknown, because the query for a sample row of that table has failed.
    private var hasUnroutedTable = false
    private var routedNames: Set<String> = []

    init(_ session: VerificationSession, reader: any CapturedTableReader) {
        (self.session, self.reader) = (session, reader)
    }

    /// True if it is still unknown whether the connector's transforms route any table to a different topic.
    ///
    /// The router needs a sample row to determine a table's topic. This value is true if the router has found no
    /// rerouted table so far, but has failed to query a sample row of at least one table. That query may succeed in a
    /// later verification.
    var isProvisional: Bool { hasUnroutedTable && !hasReroutedTable }

    /// Returns the tables that were selected for verification. The result also includes every other table that shares a
    /// topic with a selected table.
    func selectedTables() throws -> [RoutedTable] {
        let (tables, options) = (try reader.tables(), session.options)
        let names = Set(tables.map(\.name))
        if let unknown = options.tables.first(where: { !names.contains($0) }),
            options.backgroundRate == nil
        {
            let example = tables.first { $0.name.hasSuffix(".\(unknown)") } ?? tables.first
            throw ConnectError(
                .failed, "The connector captures no table named \(unknown).",
                remedy: "Use a qualified name, such as \(example?.name ?? "public.orders").")
        }
        let routed = try tables.map(route)
        let topics = Set(routed.filter { options.selects($0.name) }.map(\.topic))
        return routed.filter { topics.contains($0.topic) }
    }

    /// Returns true if several tables could share one topic, because the connector's transforms may change the topic
    /// names.
    ///
    /// Call this method after all table rows have been read, so that the result also covers tables that were created in
    /// the meantime.
    func mayMergeTables() throws -> Bool {
        guard !session.pipeline.steps.isEmpty else { return false }
        for table in try reader.tables()
        where !hasReroutedTable && !routedNames.contains(table.name) {
            _ = try route(table)
        }
        return try hasReroutedTable || hasUnroutedTable || reader.mayHideTables()
    }

    /// Determines the topic to which the transforms route a table's events. If the table cannot be read, the result has
    /// the table's default topic and the error, which the table scan reports later.
    private func route(_ table: CapturedTableDescription) throws -> RoutedTable {
        guard !session.pipeline.steps.isEmpty else {
            return RoutedTable(description: table, topic: table.topic)
        }
        try session.reportProgress("listing the tables")
        routedNames.insert(table.name)
        let event: ConnectRecord
        do { event = try reader.sampleEvent(of: table.name) } catch {
            try session.services.interruption.check()
            hasUnroutedTable = true
            return RoutedTable(description: table, topic: table.topic, routingFailure: error)
        }
        let topic = try topic(of: event)
        if topic != table.topic { hasReroutedTable = true }
        return RoutedTable(description: table, topic: topic)
    }

    /// Applies the connector's transforms to a sample event of a table, and returns the topic to which the event is
    /// routed.
    ///
    /// If a transform drops or rejects the sample event, this method skips that transform and applies the remaining
    /// transforms. The reason is that the skipped transform may accept the table's real events, which then reach the
    /// remaining transforms.
    private func topic(of event: ConnectRecord) throws(ConnectError) -> String {
        var record = event
        for step in session.pipeline.steps {
            do {
                if try step.applies(to: record) { record = try step.apply(to: record) ?? record }
            } catch {
                // Skip a transform that rejects the sample event with a data error. The table scan reports that
                // rejection later.
                guard error.kind == .data else { throw error }
            }
        }
        return record.topic
    }
}

internal import ConnectAPI
internal import ConnectVerification

/// A captured table, and the topic that receives its events after the transforms.
struct RoutedTable {
    let description: CapturedTableDescription
    let topic: String
    /// The error that has prevented the routing of the table. `topic` is then the table's topic before the transforms.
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

    /// True if a failed query is the only reason to suspect that several tables share a topic. The failure has left the
    /// topic of some table unknown, while the transforms have not changed the topic of any other table. A later
    /// verification may prove that each table has its own topic. That verification can then assign a record to its
    /// table even if the record does not contain the table's name.
    var isProvisional: Bool { hasUnroutedTable && !hasReroutedTable }

    /// Returns the tables that the verification's options select, and all other tables that share a topic with a
    /// selected table.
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

    /// Returns true if the transforms may change the topic of any table's events, so that several tables could share a
    /// topic. Call this method after the table scan, so that the result includes the tables that were created since the
    /// verification began.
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

    /// Returns the topic of a sample event after the transforms.
    ///
    /// This method skips a transform that drops or rejects the sample. The table's other rows may pass that transform,
    /// and the later transforms then determine the topic of these rows.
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

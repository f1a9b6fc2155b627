internal import ConnectAPI
internal import ConnectVerification

/// A captured table, and the topic that receives its events after the transforms.
struct RoutedTable {
    /// The part of a record that identifies a row of the table.
    enum RowIdentity {
        case key
        /// The table has no key, so the values of these columns identify a row (decision 0415).
        case columns(Set<String>)
        /// The records do not identify their rows, for the given reason. The table cannot be compared.
        case unavailable(String)
    }

    let description: CapturedTableDescription
    let topic: String
    /// The identity of the rows, or the error that has prevented reading the table.
    let identity: Result<RowIdentity, ConnectError>

    var name: String { description.name }
}

/// The component that finds the topic of each captured table, by passing a sample event through the transforms.
///
/// A topic must be compared with all tables that are routed to the topic. Otherwise the rows of an omitted table would
/// appear to be only in the topic, and a repair would delete them.
final class TableRouter {
    private let session: VerificationSession
    private let reader: any CapturedTableReader
    /// The names of the tables that were captured when the verification began.
    private var listedNames: Set<String> = []
    /// An event of any readable table, which substitutes for the sample of a table that cannot be read.
    private var substituteSample: ConnectRecord?

    init(_ session: VerificationSession, reader: any CapturedTableReader) {
        (self.session, self.reader) = (session, reader)
    }

    /// Returns the selected tables, and all other tables that share a topic with a selected table.
    func selectedTables() throws -> [RoutedTable] {
        let (tables, options) = (try reader.tables(), session.options)
        listedNames = Set(tables.map(\.name))
        let unknown = options.tables.first { !listedNames.contains($0) }
        if let unknown, options.backgroundRate == nil {
            let example = tables.first { $0.name.hasSuffix(".\(unknown)") } ?? tables.first
            throw ConnectError(
                .failed, "The connector captures no table named \(unknown).",
                remedy: "Use a qualified name, such as \(example?.name ?? "public.orders").")
        }
        let ownTopics = Set(tables.filter { options.selects($0.name) }.map(\.topic))
        let routed = try route(tables, thatMayUse: ownTopics)
        let topics = Set(routed.filter { options.selects($0.name) }.map(\.topic))
        return routed.filter { topics.contains($0.topic) }
    }

    /// Returns the tables that have been created since the verification began, and that are routed to `topics`.
    func newTables(routedTo topics: Set<String>) throws -> [RoutedTable] {
        let added = try reader.tables().filter { !listedNames.contains($0.name) }
        return try route(added, thatMayUse: topics).filter { topics.contains($0.topic) }
    }

    /// Routes tables. If the connector has no transforms, the result omits the tables whose topic is not in `topics`,
    /// which saves a query for each of these tables.
    private func route(_ tables: [CapturedTableDescription], thatMayUse topics: Set<String>) throws
        -> [RoutedTable]
    {
        let candidates = tables.filter {
            !session.pipeline.steps.isEmpty || topics.contains($0.topic)
        }
        return try candidates.map(route).map { table in
            guard case .failure = table.identity, var event = substituteSample else { return table }
            event.topic = table.topic
            return RoutedTable(
                description: table.description, topic: try transform(event).topic,
                identity: table.identity)
        }
    }

    private func route(_ table: CapturedTableDescription) throws -> RoutedTable {
        try session.reportProgress("listing the tables")
        let event: ConnectRecord
        do { event = try reader.sampleEvent(of: table.name) } catch {
            try session.services.interruption.check()
            return RoutedTable(description: table, topic: table.topic, identity: .failure(error))
        }
        substituteSample = event
        let transformed = try transform(event)
        let identity: RoutedTable.RowIdentity =
            transformed.key.value.isNull ? try keylessIdentity(of: table, sample: event) : .key
        return RoutedTable(
            description: table, topic: transformed.topic, identity: .success(identity))
    }

    /// Returns the identity of the rows of a table whose records have no key.
    private func keylessIdentity(of table: CapturedTableDescription, sample: ConnectRecord) throws
        -> RoutedTable.RowIdentity
    {
        let consequence = "so the topic can be neither compared with the table nor repaired."
        guard sample.key.value.isNull else {
            return .unavailable(
                "The transforms remove the key from the events of \(table.name), \(consequence)")
        }
        // The transforms must keep both rows of an update event, and must change both rows in the same way.
        let update = try transform(ChangeEventContents.changingMetadata(of: sample))
        let hashes = ChangeEventContents.keylessRowHashes(of: update)
        guard hashes.count == 2, hashes[0] == hashes[1],
            let columns = ChangeEventContents.columnNames(of: update)
        else {
            return .unavailable(
                "The events of \(table.name) have no key and lack the complete old row of an update, \(consequence) "
                    + "Add a primary key, or set message.key.columns.")
        }
        return .columns(columns)
    }

    /// Returns a sample event after the transforms.
    ///
    /// This method skips a transform that drops or rejects the sample. The table's other rows may pass that transform,
    /// and the later transforms then determine the topic of these rows.
    private func transform(_ event: ConnectRecord) throws(ConnectError) -> ConnectRecord {
        var record = event
        for step in session.pipeline.steps {
            do {
                if try step.applies(to: record) { record = try step.apply(to: record) ?? record }
            } catch {
                // If the transform also rejects rows of the table, the scan reports the error.
                guard error.kind == .data else { throw error }
            }
        }
        return record
    }
}

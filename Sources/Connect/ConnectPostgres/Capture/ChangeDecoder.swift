internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import ConnectVerification
internal import ConnectorKit
internal import SQLClient

/// A decoder that converts the pgoutput messages of one replication connection into change events. The decoder
/// advances the task's position, and skips the changes that the task has already returned.
final class ChangeDecoder {
    private struct OpenTransaction {
        var id: UInt32
        var source: EventSource
        /// The LSN of the last decoded change. After a reconnect, this LSN may be behind the task's position.
        var lsn = LSN.zero
        var count: Int64 = 0
    }

    private struct KnownTable {
        /// The table's schemas and conversions, or nil if the filters exclude the table.
        var captured: CapturedTable?
        var isSignalTable: Bool
    }

    /// The names that the captured tables had at the last check of the catalog, by OID.
    var capturedNames: [UInt32: TableName] = [:]
    /// The OIDs of the tables that only copies may write, because the stream has only some of their changes.
    var unobservedIDs: Set<UInt32> = []
    /// The LSN at which the previous transaction ended.
    var previousCommit: LSN?

    private let settings: PostgresSettings
    private let writer: PostgresEventWriter
    private let warnings: TaskWarnings
    private let reselector: ColumnReselector?
    private let resolve: (Relation) throws -> CapturedTable?

    private var tables: [UInt32: KnownTable] = [:]
    private var transaction: OpenTransaction?
    private var (old, new) = (Tuple(), Tuple())

    /// Creates a decoder. The closure `resolve` looks up the types and the key of a relation in the catalog. It
    /// returns nil if the catalog shows that the relation is not captured.
    init(
        writer: PostgresEventWriter, warnings: TaskWarnings, previousCommit: LSN?,
        reselector: ColumnReselector?, resolve: @escaping (Relation) throws -> CapturedTable?
    ) {
        (self.writer, self.warnings, settings) = (writer, warnings, writer.settings)
        self.reselector = reselector
        self.previousCommit = previousCommit
        self.resolve = resolve
    }

    var isInTransaction: Bool { transaction != nil }

    /// Decodes the message at `lsn`. Returns the transaction ID for a BEGIN message, and nil for other messages.
    func decode(_ message: inout PgOutputReader, at lsn: LSN, position: inout CapturePosition)
        throws -> UInt32?
    {
        switch try message.readByte() {
        case "B": return try decodeBegin(&message, at: lsn, position: &position)
        case "C": try decodeCommit(&message, position: &position)
        case "R":
            let relation = try message.readRelation()
            // Detect writes to a captured table that has been renamed. Before the first such write, PostgreSQL sends a
            // Relation message with the same table ID and the new name. These writes produce no change events under the
            // table's old name, so report lost events for the old name.
            if let name = capturedNames[relation.id], name != relation.name,
                name.description != settings.signalTable
            {
                writer.events.checks.recordLostEvents(
                    in: name.description,
                    because: "The table was changed under the name \(relation.name)")
            }
            tables[relation.id] = KnownTable(
                captured: try settings.common.captures(relation.name) ? resolve(relation) : nil,
                isSignalTable: relation.name.description == settings.signalTable)
            let lacksKey =
                tables[relation.id]?.captured?.identityContainsKey == false
                && relation.columns.contains(where: \.isInReplicaIdentity)
            let warning =
                "The delete events and tombstones of \(relation.name) have a wrong key, because its replica identity "
                + "lacks a column of the key. Set REPLICA IDENTITY FULL."
            // The warning remains after the identity is corrected, because the topic keeps the earlier events.
            if lacksKey, !settings.copiesTables {
                warnings.set("keyNotInReplicaIdentity", about: relation.name.description, warning)
            }
        case "O":
            let originLSN = try message.readLSN()
            transaction?.source.origin = (try message.readString(), originLSN)
        case "Y": break
        case let type: try decodeChange(type, &message, at: lsn, position: &position)
        }
        return nil
    }

    private func decodeBegin(
        _ message: inout PgOutputReader, at lsn: LSN, position: inout CapturePosition
    ) throws -> UInt32 {
        let commitLSN = try message.readLSN()
        let (time, id) = (try message.readTimestamp(), try message.readUInt32())
        position.lastTransaction = LastSentTransaction(lsn: commitLSN, time: time)
        transaction = OpenTransaction(
            id: id,
            source: EventSource(
                time: time, transactionID: Int64(id), lsn: lsn, previousCommit: previousCommit))
        writer.events.resetEventCounts()
        guard position.partial?.transactionID != id else { return id }
        position.partial = CapturePosition.PartialTransaction(transactionID: id)
        position.time = time
        writer.events.writeTransactionBegin(id: "\(id):\(lsn.rawValue)", time: time)
        return id
    }

    private func decodeCommit(_ message: inout PgOutputReader, position: inout CapturePosition)
        throws
    {
        _ = try (message.readByte(), message.readLSN())
        let end = try message.readLSN()
        guard let ended = transaction.take() else { throw PgOutputReader.malformed }
        writer.events.writeTransactionEnd(
            id: "\(ended.id):\(end.rawValue)", time: ended.source.time)
        previousCommit = end
        position.commit = end
        position.partial = nil
    }

    private func decodeChange(
        _ type: Unicode.Scalar, _ message: inout PgOutputReader, at lsn: LSN,
        position: inout CapturePosition
    ) throws {
        guard let (id, previous, count) = transaction.map({ ($0.id, $0.lsn, $0.count) }) else {
            guard type == "M" else { throw PgOutputReader.malformed }
            // The LSN of a non-transactional message is the end of its WAL record, so the stream can resume there.
            try decodeLogicalMessage(
                &message,
                source: EventSource(time: writer.events.now &* 1_000, lsn: lsn, previousCommit: lsn)
            )
            previousCommit = lsn
            position.commit = lsn
            position.lastTransaction = LastSentTransaction(lsn: lsn)
            return
        }
        var place = CapturePosition.PartialTransaction(
            transactionID: id, lsn: lsn, count: previous == lsn ? count + 1 : 1)
        transaction?.lsn = lsn
        transaction?.count = place.count
        transaction?.source.lsn = lsn
        let isNew = position.partial.map { (place.lsn, place.count) > ($0.lsn, $0.count) } ?? true
        let firstRecord = writer.events.records.count
        switch type {
        case "I", "U", "D":
            place.messageType = type == "I" ? "INSERT" : type == "U" ? "UPDATE" : "DELETE"
            let table = try requireTable(message.readUInt32())
            guard table.captured != nil || table.isSignalTable else { break }
            let hasOld = try readTuples(&message, hasNew: type != "D")
            if let captured = table.captured, !writer.events.isStopped(captured.name),
                !requestsCopyInsteadOfEvent(captured)
            {
                try writeRowChange(type, in: captured, bytes: message.bytes, hasOld: hasOld)
            }
            if table.isSignalTable, type == "I", isNew {
                execute(
                    signal: new.cells.map { $0.text(in: message.bytes) ?? "" }, position: &position)
            }
        case "T":
            place.messageType = "TRUNCATE"
            let count = try message.readUInt32()
            _ = try message.readByte()
            for _ in 0..<count {
                if let table = try requireTable(message.readUInt32()).captured,
                    !requestsCopyInsteadOfEvent(table)
                {
                    writer.events.writeTruncation(of: table.events, origin: origin(in: table))
                }
            }
        case "M":
            place.messageType = "MESSAGE"
            if let source = transaction?.source {
                try decodeLogicalMessage(&message, source: source)
            }
        default: throw PgOutputReader.malformed
        }
        // A repeated change is converted and then dropped, so that `total_order` in later events stays the same.
        if isNew {
            position.partial = place
        } else {
            writer.events.records.removeSubrange(firstRecord...)
        }
    }

    /// Returns true, and makes a copy due, if events cannot follow a table. Such a table changes only by copies, so
    /// that no sink shows a part of a transaction.
    private func requestsCopyInsteadOfEvent(_ table: CapturedTable) -> Bool {
        guard table.needsCopies || unobservedIDs.contains(table.relation.id) else {
            return false
        }
        writer.events.checks.requestRepair(
            of: table.name.description, for: .deletedRows,
            because: "The stream cannot describe a change of the table")
        return true
    }

    private func execute(signal: [String], position: inout CapturePosition) {
        if LossWarnings.clear(warnings, checks: writer.events.checks, ifRequestedBy: signal) {
            return
        }
        position.snapshots.execute(signal: signal, settings: settings.common, warnings: warnings)
    }

    private func requireTable(_ id: UInt32) throws -> KnownTable {
        guard let table = tables[id] else { throw PgOutputReader.malformed }
        return table
    }

    /// Reads the message's rows into `old` and `new`. Returns true if the message has an old row.
    private func readTuples(_ message: inout PgOutputReader, hasNew: Bool) throws -> Bool {
        let hasOld = try message.readByte() != "N"
        guard hasOld || hasNew else { throw PgOutputReader.malformed }
        if hasOld { try message.read(into: &old) }
        guard hasNew else { return hasOld }
        guard try !hasOld || message.readByte() == "N" else { throw PgOutputReader.malformed }
        try message.read(into: &new)
        guard hasOld, old.cells.count == new.cells.count else { return hasOld }
        for index in new.cells.indices {
            if case .unchanged = new.cells[index], case .text = old.cells[index] {
                new.cells[index] = old.cells[index]
            }
        }
        return hasOld
    }

    private func writeRowChange(
        _ type: Unicode.Scalar, in table: CapturedTable, bytes: [UInt8], hasOld: Bool
    ) throws {
        guard type != "U" || !writer.events.skips(.update) else { return }
        if table.relation.unpublishedCount > 0 {
            if hasOld { table.appendUnpublishedCells(to: &old, isOld: true) }
            if type != "D" { table.appendUnpublishedCells(to: &new, isOld: false) }
        }
        let before = hasOld ? try table.row(old, in: bytes, isOld: true) : nil
        if type != "I", !table.identityContainsKey {
            try table.stopForWrongKey(because: "the replica identity lacks a column of the key")
        }
        guard type != "D" else {
            try checkDeferrableKey(of: table, inserts: false, deletes: true)
            return writer.events.writeChange(
                .delete, to: table.events, rows: (before, nil), origin: origin(in: table))
        }
        var bytes = bytes
        // Unless the replica identity is FULL, an update has an old row only if the update changes the key.
        let isSuperseded =
            try (type == "U" || table.relation.unpublishedCount > 0)
            && !reselectUnchangedValues(in: table, bytes: &bytes, changesKey: hasOld)
        guard !isSuperseded || settings.allowsPlaceholders else {
            return omitUpdate(of: table, before: before)
        }
        let after = try table.row(new, in: bytes, keepsPlaceholders: !isSuperseded)
        if table.hasDeferrableKey {
            let changesKey = before.map { $0.key != after.key } ?? false
            try checkDeferrableKey(
                of: table, inserts: type == "I" || changesKey, deletes: changesKey)
        }
        let superseded =
            isSuperseded
            ? [Header(ChangeEventHeader.superseded, SchemaAndValue(.boolean, .boolean(true)))] : []
        if type == "I" {
            writer.events.writeChange(
                .create, to: table.events, rows: (before, after), origin: origin(in: table))
        } else {
            writer.events.writeUpdate(
                of: table.events, rows: (before, after), origin: origin(in: table),
                comparesKeys: table.identityContainsKey, createHeaders: superseded)
        }
    }

    /// Stops a table with a deferrable key if a transaction removes a key after it has added one. The added row may
    /// have that key too, and the delete event would remove it from a copy.
    private func checkDeferrableKey(of table: CapturedTable, inserts: Bool, deletes: Bool) throws {
        guard table.hasDeferrableKey else { return }
        if deletes, table.lastInsertingTransaction == transaction?.id {
            try table.stopForWrongKey(because: "the key is deferrable")
        }
        if inserts { table.lastInsertingTransaction = transaction?.id }
    }

    /// Handles an update whose unchanged TOAST values no longer exist. A later change deletes the row or changes its
    /// key, so a copy needs only the deletion of the key that this update has replaced.
    private func omitUpdate(of table: CapturedTable, before: EventRow?) {
        if let before {
            writer.events.writeChange(
                .delete, to: table.events, rows: (before, nil), origin: origin(in: table))
        }
        guard !settings.copiesTables else { return }
        warnings.set(
            "updatesOmitted", about: table.name.description,
            "An update of \(table.name) has no event, because its row was deleted before the connector could "
                + "read the row's unchanged large values. Copies are correct after the row's delete event. To "
                + "capture every update, set REPLICA IDENTITY FULL.")
    }

    /// Queries the table for the unchanged TOAST values that the row `new` lacks, and appends their text to `bytes`.
    /// Returns false if the row no longer exists in the table.
    private func reselectUnchangedValues(
        in table: CapturedTable, bytes: inout [UInt8], changesKey: Bool
    ) throws
        -> Bool
    {
        let indexes = table.unchangedToastIndexes(in: new, changesKey: changesKey)
        guard !indexes.isEmpty, let reselector, let transaction else { return true }
        let columns = table.relation.columns
        switch try reselector.read(
            indexes, of: table, key: table.lookupKey(of: new, in: bytes),
            change: (transaction.id, transaction.lsn))
        {
        case .rowDeleted: return false
        case .values(let values):
            for (index, value) in zip(indexes, values) {
                let start = bytes.count
                bytes += (value.text ?? "").utf8
                new.cells[index] = value == .null ? .null : .text(start..<bytes.count)
            }
        case .unavailable(let cause) where settings.copiesTables:
            // The usual cause is a later migration of the column.
            writer.events.checks.recordLostEvents(
                in: table.name.description,
                because: "A query for a row's values has failed (\(cause))")
            return false
        case .tableDropped where !settings.allowsPlaceholders: return false
        case .invisible where !settings.allowsPlaceholders:
            throw ConnectError(
                .retriable,
                "A streamed update of \(table.name) is not visible to queries yet, so its unchanged TOAST values "
                    + "cannot be read.", remedy: "Check the server's synchronous standbys.")
        case .tableDropped: try reportUnreadableValues(of: table, "The table has been dropped.")
        case .invisible:
            try reportUnreadableValues(
                of: table, "The transaction is not yet visible to other connections.")
        case .unavailable(let cause):
            let names = indexes.map { columns[$0].name }.abbreviatedList
            try reportUnreadableValues(of: table, "The query for \(names) has failed: \(cause)")
        }
        return true
    }

    private func reportUnreadableValues(of table: CapturedTable, _ cause: String) throws {
        let message =
            "The unchanged TOAST values of an update of \(table.name) cannot be read. \(cause)"
        guard settings.allowsPlaceholders else {
            return writer.events.stop(
                table.name, because: message,
                remedy: "Set REPLICA IDENTITY FULL to avoid the query.")
        }
        guard settings.reselection?.isRequired != true else {
            throw ConnectError(
                .failed, message, remedy: "To continue, set reselect.error.handling.mode=warn.")
        }
        warnings.set(
            "valuesNotReselected", about: table.name.description,
            "\(message) The event lacks these values. Set REPLICA IDENTITY FULL to avoid the query."
        )
    }

    /// The ID of the current change in `provide.transaction.metadata`, or an empty text if the setting is off.
    private var changeID: String {
        guard writer.events.describesTransactions, let transaction else { return "" }
        return "\(transaction.id):\(transaction.lsn.rawValue)"
    }

    private func origin(in table: CapturedTable) -> ChangeOrigin {
        ChangeOrigin(
            source: transaction.map { writer.sourceField($0.source, table: table.name) } ?? .null,
            transactionID: changeID)
    }

    private func decodeLogicalMessage(_ message: inout PgOutputReader, source: EventSource) throws {
        _ = try (message.readByte(), message.readLSN())
        let (prefix, content) = (try message.readString(), try message.readLengthPrefixedRange())
        guard try settings.messagePrefixes.accepts(prefix) else { return }
        writer.writeMessage(
            prefix: prefix, content: Array(message.bytes[content]), source: source,
            transaction: transaction == nil
                ? .null
                : writer.events.transactionField(
                    id: changeID, countingEventOf: "LOGICAL_DECODING_MESSAGE"))
    }
}

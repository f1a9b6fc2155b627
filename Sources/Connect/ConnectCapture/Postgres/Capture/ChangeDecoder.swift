internal import ConnectAPI
internal import ConnectDatabase
internal import SQLClient
internal import TextFormats

/// A decoder that converts the pgoutput messages of one replication connection into change events. The decoder
/// advances the task's position, and skips the changes that the task has already returned.
final class ChangeDecoder {
    private struct OpenTransaction {
        var id: UInt32
        var source: EventSource
        /// The LSN of the last decoded change. After a reconnect, this LSN may be behind the task's position.
        var lsn = LSN.zero
        var count: Int64 = 0
        /// The number of the transaction's events for each table, for `provide.transaction.metadata`.
        var eventCounts: [(table: String, count: Int64)] = []
    }

    private struct KnownTable {
        /// The table's schemas and conversions, or nil if the filters exclude the table.
        var captured: CapturedTable?
        var isSignalTable: Bool
    }

    private let settings: PostgresSettings
    private let writer: EventWriter
    private let warnings: TaskWarnings
    private let reselector: ColumnReselector?
    private let resolve: (Relation) throws -> CapturedTable
    private let skipped: Set<EventWriter.Operation>
    private let skipsUnchanged: Bool
    private let describesTransactions: Bool

    private var tables: [UInt32: KnownTable] = [:]
    private var transaction: OpenTransaction?
    private var previousCommit: LSN?
    private var (old, new) = (Tuple(), Tuple())

    /// Creates a decoder. The closure `resolve` looks up the types and the key of a relation in the catalog.
    init(
        writer: EventWriter, warnings: TaskWarnings, previousCommit: LSN?,
        reselector: ColumnReselector?, resolve: @escaping (Relation) throws -> CapturedTable
    ) {
        (self.writer, self.warnings, settings) = (writer, warnings, writer.settings)
        self.reselector = reselector
        self.previousCommit = previousCommit
        self.resolve = resolve
        skipped = Set(
            settings[PostgresKeys.skippedOperations].compactMap(EventWriter.Operation.init))
        skipsUnchanged = settings[PostgresKeys.skipsUnchanged]
        describesTransactions = settings[PostgresKeys.describesTransactions]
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
            tables[relation.id] = KnownTable(
                captured: try settings.captures(relation.name) ? resolve(relation) : nil,
                isSignalTable: relation.name.description == settings.signalTable)
            let lacksKey =
                tables[relation.id]?.captured?.identityContainsKey == false
                && relation.columns.contains(where: \.isInReplicaIdentity)
            let warning =
                "The delete events and tombstones of \(relation.name) have a wrong key, because its replica identity "
                + "lacks a column of the key. Set REPLICA IDENTITY FULL."
            // The warning remains after the identity is corrected, because the topic keeps the earlier events.
            if lacksKey {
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
        guard position.partial?.transactionID != id else { return id }
        position.partial = CapturePosition.PartialTransaction(transactionID: id)
        position.time = time
        if describesTransactions {
            writer.writeTransactionEvent(id: "\(id):\(lsn.rawValue)", time: time, counts: nil)
        }
        return id
    }

    private func decodeCommit(_ message: inout PgOutputReader, position: inout CapturePosition)
        throws
    {
        _ = try (message.readByte(), message.readLSN())
        let end = try message.readLSN()
        guard let ended = transaction.take() else { throw PgOutputReader.malformed }
        if describesTransactions {
            writer.writeTransactionEvent(
                id: "\(ended.id):\(end.rawValue)", time: ended.source.time,
                counts: ended.eventCounts)
        }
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
                source: EventSource(time: writer.now &* 1_000, lsn: lsn, previousCommit: lsn))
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
        let firstRecord = writer.records.count
        switch type {
        case "I", "U", "D":
            place.messageType = type == "I" ? "INSERT" : type == "U" ? "UPDATE" : "DELETE"
            let table = try requireTable(message.readUInt32())
            guard table.captured != nil || table.isSignalTable else { break }
            let hasOld = try readTuples(&message, hasNew: type != "D")
            if let captured = table.captured {
                try writeRowChange(type, in: captured, bytes: message.bytes, hasOld: hasOld)
            }
            if table.isSignalTable, type == "I", isNew {
                executeSignal(in: message.bytes, position: &position)
            }
        case "T":
            place.messageType = "TRUNCATE"
            let count = try message.readUInt32()
            _ = try message.readByte()
            for _ in 0..<count {
                if let table = try requireTable(message.readUInt32()).captured {
                    writeTruncateEvent(table)
                    position.tables.recordTruncation(tableID: table.relation.id)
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
        if isNew { position.partial = place } else { writer.records.removeSubrange(firstRecord...) }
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
        guard type != "U" || !skipped.contains(.update) else { return }
        let before = hasOld ? try table.row(old, in: bytes, isOld: true) : nil
        guard type != "D" else { return writeChangeEvent(.delete, to: table, rows: (before, nil)) }
        var bytes = bytes
        // Unless the replica identity is FULL, an update has an old row only if the update changes the key.
        let isSuperseded =
            try type == "U"
            && !reselectUnchangedValues(in: table, bytes: &bytes, changesKey: hasOld)
        let after = try table.row(new, in: bytes, keepsPlaceholders: !isSuperseded)
        guard let before, table.identityContainsKey, !before.key.isIdentical(to: after.key) else {
            if skipsUnchanged, before?.values.isIdentical(to: after.values) == true { return }
            return writeChangeEvent(
                type == "I" ? .create : .update, to: table, rows: (before, after))
        }
        writeChangeEvent(
            .delete, to: table, rows: (before, nil),
            headers: [Header(ChangeEventHeader.newKey, writer.recordKey(of: after, in: table))])
        var headers = [Header(ChangeEventHeader.oldKey, writer.recordKey(of: before, in: table))]
        if isSuperseded {
            headers.append(
                Header(ChangeEventHeader.superseded, SchemaAndValue(.boolean, .boolean(true))))
        }
        writeChangeEvent(.create, to: table, rows: (nil, after), headers: headers)
    }

    /// Queries the table for the unchanged TOAST values that the row `new` lacks, and appends their text to `bytes`.
    /// Returns false if the row no longer exists in the table.
    private func reselectUnchangedValues(
        in table: CapturedTable, bytes: inout [UInt8], changesKey: Bool
    ) throws
        -> Bool
    {
        let indexes = table.unchangedToastIndexes(in: new, changesKey: changesKey)
        guard !indexes.isEmpty, let reselector, let transactionID = transaction?.id else {
            return true
        }
        let columns = table.relation.columns
        let identity = zip(columns, new.cells).filter(\.0.isInReplicaIdentity).compactMap {
            column, cell in cell.text(in: bytes).map { (column: column.name, value: $0) }
        }
        switch try reselector.read(
            indexes.map { columns[$0].name }, ofTable: table.relation.id, identity: identity,
            after: transactionID)
        {
        case .rowDeleted: return false
        case .values(let values):
            for (index, value) in zip(indexes, values) {
                let start = bytes.count
                bytes += (value.text ?? "").utf8
                new.cells[index] = value == .null ? .null : .text(start..<bytes.count)
            }
        case .unavailable(let cause):
            let message =
                "The unchanged TOAST values of an update of \(table.name) cannot be read. \(cause)"
            guard settings.reselection?.isRequired != true else {
                throw ConnectError(
                    .failed, message, remedy: "To continue, set reselect.error.handling.mode=warn.")
            }
            warnings.set(
                "valuesNotReselected", about: table.name.description,
                "\(message) The event lacks these values. Set REPLICA IDENTITY FULL to avoid the query."
            )
        }
        return true
    }

    private func writeTruncateEvent(_ table: CapturedTable) {
        writeChangeEvent(.truncate, to: table, rows: (nil, nil))
        guard settings.config.properties[PostgresKeys.skippedOperations.name] == nil else { return }
        warnings.set(
            "truncateSkipped", about: table.name.description,
            "The table \(table.name) was truncated, but truncate events are skipped by default. Set "
                + "skipped.operations=none to capture such events, or skipped.operations=t to silence this warning."
        )
    }

    private func writeChangeEvent(
        _ operation: EventWriter.Operation, to table: CapturedTable,
        rows: (before: CapturedTable.Row?, after: CapturedTable.Row?), headers: [Header] = []
    ) {
        guard !skipped.contains(operation), let source = transaction?.source else { return }
        let order =
            describesTransactions
            ? transactionField(countingEventOf: table.name.description) : .null
        writer.write(
            operation, to: table, rows: rows,
            blocks: (writer.sourceField(source, table: table.name), order), extraHeaders: headers)
    }

    /// Counts a change event in the current transaction, and returns the event's `transaction` field.
    private func transactionField(countingEventOf table: String) -> Value {
        guard var current = transaction.take() else { return .null }
        defer { transaction = current }
        let index =
            current.eventCounts.firstIndex { $0.table == table } ?? current.eventCounts.count
        if index == current.eventCounts.count { current.eventCounts.append((table, 0)) }
        current.eventCounts[index].count += 1
        let values: [Value] = [
            .string("\(current.id):\(current.lsn.rawValue)"),
            .int64(current.eventCounts.reduce(0) { $0 + $1.count }),
            .int64(current.eventCounts[index].count),
        ]
        return .struct(Struct(EventSchemas.transactionBlock, values: values))
    }

    private func decodeLogicalMessage(_ message: inout PgOutputReader, source: EventSource) throws {
        _ = try (message.readByte(), message.readLSN())
        let (prefix, content) = (try message.readString(), try message.readLengthPrefixedRange())
        guard try settings.messagePrefixes.accepts(prefix) else { return }
        writer.writeMessage(
            prefix: prefix, content: Array(message.bytes[content]), source: source,
            transaction: describesTransactions
                ? transactionField(countingEventOf: "LOGICAL_DECODING_MESSAGE") : .null)
    }

    /// Executes the signal in `new`, which is a row of the signal table with the columns `id`, `type` and `data`.
    private func executeSignal(in bytes: [UInt8], position: inout CapturePosition) {
        let texts = new.cells.map { $0.text(in: bytes) ?? "" }
        do throws(InvalidValue) {
            guard texts.count == 3 else {
                throw InvalidValue("The signal table must have the columns id, type and data.")
            }
            try position.snapshots.apply(signal: texts[1], data: texts[2], settings: settings)
            if texts[1] == "execute-snapshot",
                position.snapshots.last?.signal["surrogate-key"] != nil
            {
                warnings.set(
                    "surrogateKeyIgnored",
                    "The surrogate-key of the signal \(texts[0].prefix(100)) is ignored. "
                        + "A snapshot reads a table without a unique key in a single chunk.")
            }
            warnings.log.info(
                "signalReceived", ["id": texts[0], "type": texts[1], "data": texts[2]])
        } catch {
            warnings.set(
                "signalRejected",
                "The signal \(texts.first?.prefix(100) ?? "") was rejected. \(error.reason)")
        }
    }
}

extension [Value] {
    /// Compares column values as the database does. The operator `==` treats canonically equivalent texts as equal, and
    /// NaN as unequal to itself.
    fileprivate func isIdentical(to other: [Value]) -> Bool {
        elementsEqual(other) { a, b in
            switch (a, b) {
            case (.string(let a), .string(let b)): a.utf8.elementsEqual(b.utf8)
            case (.array(let a), .array(let b)): a.isIdentical(to: b)
            case (.float32(let a), .float32(let b)): a == b || (a.isNaN && b.isNaN)
            case (.float64(let a), .float64(let b)): a == b || (a.isNaN && b.isNaN)
            default: a == b
            }
        }
    }
}

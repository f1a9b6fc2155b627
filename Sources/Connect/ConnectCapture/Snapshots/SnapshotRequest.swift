package import ConnectAPI
package import ConnectDatabase
internal import SQLClient
package import TextFormats

/// A snapshot that is running or waiting, and its progress. A snapshot reads its tables in name order.
package struct SnapshotRequest: Equatable {
    package enum Kind: String {
        /// The snapshot that the task takes at its start, as `snapshot.mode` specifies.
        case initial
        /// A snapshot that a signal has requested, and that suspends streaming until the snapshot is complete.
        case blocking
        /// A snapshot that a signal has requested, and that reads chunks of rows between streamed transactions.
        case incremental
    }

    /// The table and the key of the next row that the snapshot reads.
    package struct Cursor: Equatable {
        package var table: TableName
        /// The row's key in text format, or an empty array for the start of the table.
        package var key: [String]
        /// The name and the type of each column of the key, as in `id:23`.
        package var keyColumns: [String]

        package init(table: TableName, key: [String] = [], keyColumns: [String] = []) {
            (self.table, self.key, self.keyColumns) = (table, key, keyColumns)
        }
    }

    package var kind: Kind
    /// The `data` column of the signal that requested the snapshot. The data selects the tables and rows to read.
    package var signal = JSONValue.null
    /// The patterns of the tables that a `stop-snapshot` signal has removed from this snapshot.
    package var stopped: [String] = []
    package var isPaused = false
    package var cursor: Cursor?
    package var rows: Int64 = 0

    package init(_ kind: Kind, signal: JSONValue = .null) {
        self.kind = kind
        self.signal = signal
    }

    package init(stored json: JSONValue) {
        kind = json["kind"]?.string.flatMap(Kind.init) ?? .initial
        signal = json["signal"] ?? .null
        stopped = json["stopped"].strings
        isPaused = json["paused"]?.bool ?? false
        rows = min(max(json["rows"]?.number?.int64 ?? 0, 0), 1 << 62)
        let next = json["next"].strings
        if next.count >= 2 {
            cursor = Cursor(
                table: TableName(schema: next[0], table: next[1]), key: Array(next[2...]),
                keyColumns: json["next_columns"].strings)
        }
    }

    package var stored: JSONValue {
        let next = cursor.map { [$0.table.schema, $0.table.table] + $0.key } ?? []
        return JSONValue(fields: [
            "kind": .string(kind.rawValue), "signal": signal,
            "stopped": .array(stopped.map(JSONValue.string)),
            "paused": .bool(isPaused), "rows": .integer(rows),
            "next": .array(next.map(JSONValue.string)),
            "next_columns": .array((cursor?.keyColumns ?? []).map(JSONValue.string)),
        ])
    }

    /// Converts the unfinished tables of Debezium's incremental snapshot. Each table starts again at its first row,
    /// because Debezium stores its progress as Java objects.
    package static func requests(debeziumCollections collections: [JSONValue]) -> [SnapshotRequest]
    {
        let prefix = "incremental_snapshot_collections_"
        let entries = collections.compactMap { collection in
            collection[prefix + "id"]?.string.map {
                (
                    pattern: JSONValue.string(#"\Q\#($0)\E"#),
                    filter: collection[prefix + "additional_condition"] ?? .null
                )
            }
        }
        let signal = JSONValue(fields: [
            "data-collections": .array(entries.map(\.pattern)),
            "additional-conditions": .array(
                entries.map {
                    JSONValue(fields: ["data-collection": $0.pattern, "filter": $0.filter])
                }),
        ])
        return entries.isEmpty ? [] : [SnapshotRequest(.incremental, signal: signal)]
    }

    /// The exact name of the table if this snapshot is a copy (`TableCopies`), which reads all rows of only that table.
    var copiedTable: String? {
        let tables = signal["data-collections"].strings
        let isCopy = kind == .incremental && signal["copy"]?.bool == true
        return isCopy && tables.count == 1 && signal["additional-conditions"] == nil
            ? tables[0] : nil
    }

    /// Returns the filter of the tables that this snapshot reads. Throws if a signal has an invalid pattern.
    package func tables(_ settings: CaptureSettings) throws(InvalidValue) -> NameFilter {
        if let copiedTable {
            let literal = #"\Q\#(copiedTable.replacing(#"\E"#, with: #"\E\\E\Q"#))\E"#
            return NameFilter(
                include: try NamePatterns([literal], ignoresCase: false),
                exclude: try Self.compileTablePatterns(stopped))
        }
        let include =
            kind == .initial
            ? settings[CaptureKeys.snapshotTables]
            : try Self.compileTablePatterns(signal["data-collections"].strings)
        return NameFilter(include: include, exclude: try Self.compileTablePatterns(stopped))
    }

    /// Returns the signal's filter for a table: a condition, or for a blocking snapshot a whole query.
    package func filter(for table: TableName) throws -> String? {
        let condition = try signal["additional-conditions"]?.array?.first {
            try Self.compileTablePatterns([$0["data-collection"]?.string ?? ""]).matches(
                table.description)
        }
        return condition?["filter"]?.string.flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Returns the custom query that an initial or blocking snapshot runs instead of reading the whole table, or nil if
    /// the table has none.
    package func customQuery(for table: TableName, settings: CaptureSettings) throws -> String? {
        guard kind != .incremental,
            var query = try filter(for: table) ?? settings.snapshotQuery(for: table)
        else { return nil }
        while query.last == ";" || query.last?.isWhitespace == true { query.removeLast() }
        return query
    }

    /// Returns the progress for the task's status. `estimatedRows` is 0 if the database has no estimate.
    package func progress(estimatedRows: Int64) -> TaskProgress {
        TaskProgress(
            activity: "\(kind.rawValue) snapshot" + (cursor.map { " of \($0.table)" } ?? ""),
            completed: rows, total: estimatedRows > 0 ? max(estimatedRows, rows) : nil)
    }

    /// Compiles a signal's table patterns, and removes the double quotes that may surround the parts of a name.
    private static func compileTablePatterns(_ texts: [String]) throws(InvalidValue) -> NamePatterns
    {
        try NamePatterns(texts.map { $0.filter { $0 != "\"" } })
    }
}

extension [SnapshotRequest] {
    /// The maximum number of pending snapshots. The limit is low because every offset stores all pending snapshots.
    private static var countMax: Int { 64 }
    private static var signalBytesMax: Int { 8_192 }

    /// Executes a row of the signal table, which has the columns `id`, `type` and `data`. An invalid signal causes a
    /// warning.
    package mutating func execute(
        signal texts: [String], settings: CaptureSettings, warnings: TaskWarnings
    ) {
        do throws(InvalidValue) {
            guard texts.count == 3 else {
                throw InvalidValue("The signal table must have the columns id, type and data.")
            }
            try apply(signal: texts[1], data: texts[2], settings: settings)
            if texts[1] == "execute-snapshot",
                last?.signal["surrogate-key"] != nil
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

    /// Removes the first snapshot if a signal requested it and `error` shows that its query is invalid or not
    /// permitted. This method rethrows all other errors.
    ///
    /// - Parameter stopsCopiedTable: True if the table of a failed copy stops, because sinks depend on that copy.
    package mutating func discardFirstIfInvalid(
        after error: any Error, warnings: TaskWarnings, stopsCopiedTable: Bool
    )
        throws
    {
        let kind = error is MissingPrivilege ? .permission : (error as? SQLError)?.kind
        guard let first, first.kind != .initial, let kind,
            [.statement, .data, .permission].contains(kind)
        else { throw error }
        if stopsCopiedTable, let table = first.copiedTable {
            warnings.onTableFailure?(table, "The table \(table) cannot be read. \(error)")
        } else {
            warnings.set(
                "snapshotFailed",
                "A requested snapshot has failed: \(error) Correct the cause, and send the signal again."
            )
        }
        removeFirst()
    }

    /// Applies a signal. Throws if the signal is invalid.
    package mutating func apply(signal type: String, data text: String, settings: CaptureSettings)
        throws(InvalidValue)
    {
        guard text.utf8.count <= Self.signalBytesMax else {
            throw InvalidValue("The signal's data exceeds \(Self.signalBytesMax) bytes.")
        }
        let data: JSONValue
        do {
            data = try JSONValue(parsing: text.isEmpty ? "{}" : text, options: .init(depthMax: 8))
        } catch {
            throw InvalidValue("The signal's data is \(error).")
        }
        let tables = data["data-collections"].strings
        let incremental = indices.filter { self[$0].kind == .incremental }
        switch type {
        case "execute-snapshot":
            let request = SnapshotRequest(
                data["type"]?.string?.lowercased() == "blocking" ? .blocking : .incremental,
                signal: data)
            guard !tables.isEmpty else {
                throw InvalidValue("The signal's data must list data-collections.")
            }
            guard count < Self.countMax else {
                throw InvalidValue(
                    "The snapshot queue is full, because \(count) snapshots are already waiting.")
            }
            guard data["copy"] == nil || request.copiedTable != nil else {
                throw InvalidValue(
                    "With copy, which must be true, the snapshot must be incremental, and must name one table "
                        + "without conditions.")
            }
            _ = try request.tables(settings)
            _ = try NamePatterns(
                data["additional-conditions"]?.array?.compactMap { $0["data-collection"]?.string }
                    ?? [])
            append(request)
        case "stop-snapshot":
            _ = try NamePatterns(tables)
            guard
                incremental.allSatisfy({
                    (self[$0].stopped + tables).joined().utf8.count <= Self.signalBytesMax
                })
            else {
                throw InvalidValue(
                    "Signals have stopped too many single tables. Stop the whole snapshot instead.")
            }
            for index in incremental { self[index].stopped += tables }
            if tables.isEmpty { removeAll { $0.kind == .incremental } }
        case "pause-snapshot", "resume-snapshot":
            for index in incremental { self[index].isPaused = type == "pause-snapshot" }
        case "log", "snapshot-window-open", "snapshot-window-close": break
        default: throw InvalidValue("The signal's type '\(type.prefix(100))' is unknown.")
        }
    }
}

extension JSONValue? {
    /// The strings of an array, or an empty array for any other value.
    package var strings: [String] { self?.array?.compactMap(\.string) ?? [] }
}

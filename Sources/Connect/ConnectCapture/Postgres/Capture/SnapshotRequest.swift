internal import ConnectAPI
internal import ConnectDatabase
internal import TextFormats

/// A snapshot that is running or waiting, and its progress. A snapshot reads its tables in name order.
struct SnapshotRequest: Equatable {
    enum Kind: String {
        /// The snapshot that the task takes at its start, as `snapshot.mode` specifies.
        case initial
        /// A snapshot that a signal has requested, and that suspends streaming until the snapshot is complete.
        case blocking
        /// A snapshot that a signal has requested, and that reads chunks of rows between streamed transactions.
        case incremental
    }

    /// The table and the key of the next row that the snapshot reads.
    struct Cursor: Equatable {
        var table: TableName
        /// The row's key in text format, or an empty array for the start of the table.
        var key: [String] = []
        /// The name and the type ID of each column of the key, as in `id:23`.
        var keyColumns: [String] = []
    }

    var kind: Kind
    /// The `data` column of the signal that requested the snapshot. The data selects the tables and rows to read.
    var signal = JSONValue.null
    /// The patterns of the tables that a `stop-snapshot` signal has removed from this snapshot.
    var stopped: [String] = []
    var isPaused = false
    var cursor: Cursor?
    var rows: Int64 = 0

    init(_ kind: Kind, signal: JSONValue = .null) {
        self.kind = kind
        self.signal = signal
    }

    init(stored json: JSONValue) {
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

    var stored: JSONValue {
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
    static func requests(debeziumCollections collections: [JSONValue]) -> [SnapshotRequest] {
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

    /// Returns the filter of the tables that this snapshot reads. Throws if a signal has an invalid pattern.
    func tables(_ settings: PostgresSettings) throws(InvalidValue) -> NameFilter {
        let include =
            kind == .initial
            ? settings[PostgresKeys.snapshotTables]
            : try Self.compileTablePatterns(signal["data-collections"].strings)
        return NameFilter(include: include, exclude: try Self.compileTablePatterns(stopped))
    }

    /// Returns the signal's filter for a table: a condition, or for a blocking snapshot a whole query.
    func filter(for table: TableName) throws -> String? {
        let condition = try signal["additional-conditions"]?.array?.first {
            try Self.compileTablePatterns([$0["data-collection"]?.string ?? ""]).matches(
                table.description)
        }
        return condition?["filter"]?.string.flatMap { $0.isEmpty ? nil : $0 }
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

    /// Applies a row of the signal table. Throws if the signal is invalid.
    mutating func apply(signal type: String, data text: String, settings: PostgresSettings)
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
    fileprivate var strings: [String] { self?.array?.compactMap(\.string) ?? [] }
}

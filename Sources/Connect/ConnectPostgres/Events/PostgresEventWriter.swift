internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// The origin of an event in the database, which becomes its `source` field.
struct EventSource {
    var marker = SnapshotMarker.streamed
    /// The time of the commit or of the snapshot, in microseconds since 1970.
    var time: Int64
    var transactionID: Int64?
    var lsn: LSN
    /// The LSN at which the previous transaction ended.
    var previousCommit: LSN?
    var origin: (name: String, lsn: LSN)?
}

/// The writer of the parts of events that are specific to PostgreSQL.
final class PostgresEventWriter {
    let settings: PostgresSettings
    let events: EventWriter

    private let prefix: String
    private let database: String
    private let messageSchema: Schema
    private var scratch: [UInt8] = []

    init(_ settings: PostgresSettings) {
        self.settings = settings
        events = EventWriter(settings.common, connector: "postgresql")
        prefix = settings[CaptureKeys.topicPrefix]
        database = settings[PostgresKeys.database]
        messageSchema = EventSchemas.logicalMessageSchema(
            content: settings[CaptureKeys.binaryMode].schema)
    }

    func sourceField(_ source: EventSource, table: TableName) -> Value {
        scratch.removeAll(keepingCapacity: true)
        scratch += (source.previousCommit == nil ? "[null" : "[\"").utf8
        if let commit = source.previousCommit { scratch.append(decimal: commit.rawValue) }
        scratch += (source.previousCommit == nil ? ",\"" : "\",\"").utf8
        scratch.append(decimal: source.lsn.rawValue)
        scratch += "\"]".utf8
        let hasPosition = source.marker != .incremental
        let values: [Value] = [
            .string(EventWriter.debeziumVersion), .string("postgresql"), .string(prefix),
            .int64(source.time / 1_000),
            source.marker.value, .string(database),
            .string(String(decoding: scratch, as: UTF8.self)),
            .int64(source.time), .int64(source.time &* 1_000), .string(table.schema),
            .string(table.table),
            hasPosition ? source.transactionID.map { .int64($0) } ?? .null : .null,
            hasPosition ? source.lsn.value : .null, .null,
            source.origin.map { .string($0.name) } ?? .null, source.origin?.lsn.value ?? .null,
        ]
        return .struct(Struct(EventSchemas.source, values: values))
    }

    /// Writes the event for a logical decoding message, which an application sent with `pg_logical_emit_message`.
    func writeMessage(prefix key: String, content: [UInt8], source: EventSource, transaction: Value)
    {
        let message = Struct(
            messageSchema.fields[4].schema,
            values: [.string(key), settings[CaptureKeys.binaryMode].connectValue(content)])
        let values: [Value] = [
            .string("m"), .int64(events.now),
            sourceField(source, table: TableName(schema: "", table: "")),
            transaction, .struct(message),
        ]
        events.append(
            topic: prefix + ".message",
            key: Struct(EventSchemas.messageKey, values: [.string(key)]),
            value: Struct(messageSchema, values: values))
    }
}

extension EventSchemas {
    static let source = Schema.debeziumSchema(
        "connector.postgresql.Source",
        [
            "version": .string, "connector": .string, "name": .string, "ts_ms": .int64,
            "snapshot": snapshotMarker,
            "db": .string, "sequence": .optionalString, "ts_us": .optionalInt64,
            "ts_ns": .optionalInt64,
            "schema": .string, "table": .string, "txId": .optionalInt64, "lsn": .optionalInt64,
            "xmin": .optionalInt64, "origin": .optionalString, "origin_lsn": .optionalInt64,
        ])

    static let messageKey = Schema.debeziumSchema(
        "connector.postgresql.MessageKey", ["prefix": .optionalString])

    static func logicalMessageSchema(content: Schema) -> Schema {
        let message = Schema.debeziumSchema(
            "connector.postgresql.Message",
            ["prefix": .optionalString, "content": content.optional()])
        return .debeziumSchema(
            "connector.postgresql.MessageValue",
            [
                "op": .string, "ts_ms": .optionalInt64, "source": source,
                "transaction": transactionBlock, "message": message,
            ])
    }
}

extension LSN {
    /// The LSN as the signed 64-bit integer that Debezium uses in events and offsets.
    var value: Value { .int64(Int64(bitPattern: rawValue)) }

    init?(_ value: Value?) {
        guard let number = value?.integer else { return nil }
        self.init(UInt64(bitPattern: number))
    }
}

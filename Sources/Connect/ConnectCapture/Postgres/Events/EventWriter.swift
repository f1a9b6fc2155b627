internal import ConnectAPI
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

/// A builder that collects the source records of one poll, in Debezium's event formats.
final class EventWriter {
    enum Operation: String {
        case read = "r"
        case create = "c"
        case update = "u"
        case delete = "d"
        case truncate = "t"
    }

    /// The release of Debezium whose events this connector matches.
    static let debeziumVersion = "3.6.3.Final"

    let settings: PostgresSettings
    let partition: SourcePartition
    var records: [SourceRecord] = []
    /// The processing time that the writer puts into new events, in milliseconds since 1970.
    var now: Int64 = 0

    private let prefix: String
    private let database: String
    private let writesTombstones: Bool
    private let transactionTopic: String
    private let messageSchema: Schema
    private var headers: [Header] = []
    private var scratch: [UInt8] = []

    init(_ settings: PostgresSettings) {
        self.settings = settings
        prefix = settings[PostgresKeys.topicPrefix]
        database = settings[PostgresKeys.database]
        partition = ["server": .string(prefix)]
        writesTombstones = settings[PostgresKeys.writesTombstones]
        transactionTopic =
            prefix + settings[PostgresKeys.topicDelimiter] + settings[PostgresKeys.transactionTopic]
        messageSchema = EventSchemas.logicalMessageSchema(
            content: settings[PostgresKeys.binaryMode].schema)
        guard settings[PostgresKeys.writesContextHeaders] else { return }
        let runID = [4, 2, 2, 2, 6].map {
            (0..<$0).map { _ in UInt8.random(in: 0...255) }.hexadecimal
        }
        let context = [
            ("connectorLogicalName", prefix), ("taskId", "0"), ("connectorName", "postgresql"),
            ("runId", runID.joined(separator: "-")),
        ]
        headers = context.map {
            Header("__debezium.context.\($0)", SchemaAndValue(.string, .string($1)))
        }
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
            .string(Self.debeziumVersion), .string("postgresql"), .string(prefix),
            .int64(source.time / 1_000),
            source.marker == .streamed ? .null : .string(source.marker.rawValue), .string(database),
            .string(String(decoding: scratch, as: UTF8.self)),
            .int64(source.time), .int64(source.time &* 1_000), .string(table.schema),
            .string(table.table),
            hasPosition ? source.transactionID.map { .int64($0) } ?? .null : .null,
            hasPosition ? source.lsn.value : .null, .null,
            source.origin.map { .string($0.name) } ?? .null, source.origin?.lsn.value ?? .null,
        ]
        return .struct(Struct(EventSchemas.source, values: values))
    }

    /// Writes a change event. A tombstone follows a delete event, unless `tombstones.on.delete` is false.
    ///
    /// - Parameter blocks: the event's fields `source` and `transaction`.
    /// - Parameter extraHeaders: the headers in addition to the headers that every event has.
    func write(
        _ operation: Operation, to table: CapturedTable,
        rows: (before: CapturedTable.Row?, after: CapturedTable.Row?),
        blocks: (source: Value, transaction: Value), extraHeaders: [Header] = []
    ) {
        let values: [Value] = [
            rows.before.map { .struct(Struct(table.rowSchema, values: $0.values)) } ?? .null,
            rows.after.map { .struct(Struct(table.rowSchema, values: $0.values)) } ?? .null,
            blocks.source, blocks.transaction, .string(operation.rawValue), .int64(now),
            .int64(now &* 1_000), .int64(now &* 1_000_000),
        ]
        var record = ConnectRecord(
            topic: table.topic, key: recordKey(of: rows.after ?? rows.before, in: table),
            value: SchemaAndValue(Struct(table.envelopeSchema, values: values)),
            headers: extraHeaders.isEmpty ? headers : extraHeaders + headers)
        append(record)
        guard operation == .delete, writesTombstones else { return }
        record.value = .null
        append(record)
    }

    func recordKey(of row: CapturedTable.Row?, in table: CapturedTable) -> SchemaAndValue {
        guard let row, let schema = table.keySchema else { return .null }
        return SchemaAndValue(Struct(schema, values: row.key))
    }

    /// Writes the event for a logical decoding message, which an application sent with `pg_logical_emit_message`.
    func writeMessage(prefix key: String, content: [UInt8], source: EventSource, transaction: Value)
    {
        let message = Struct(
            messageSchema.fields[4].schema,
            values: [.string(key), settings[PostgresKeys.binaryMode].connectValue(content)])
        let values: [Value] = [
            .string("m"), .int64(now), sourceField(source, table: TableName(schema: "", table: "")),
            transaction, .struct(message),
        ]
        append(
            topic: prefix + ".message",
            key: Struct(EventSchemas.messageKey, values: [.string(key)]),
            value: Struct(messageSchema, values: values))
    }

    /// Writes a transaction's BEGIN event if `counts` is nil, and otherwise its END event.
    func writeTransactionEvent(id: String, time: Int64, counts: [(table: String, count: Int64)]?) {
        let tables = counts?.map {
            Value.struct(
                Struct(EventSchemas.tableCount, values: [.string($0.table), .int64($0.count)]))
        }
        let values: [Value] = [
            .string(counts == nil ? "BEGIN" : "END"), .string(id),
            counts.map { .int64($0.reduce(0) { $0 + $1.count }) } ?? .null,
            tables.map { .array($0) } ?? .null, .int64(time / 1_000),
        ]
        append(
            topic: transactionTopic,
            key: Struct(EventSchemas.transactionKey, values: [.string(id)]),
            value: Struct(EventSchemas.transactionValue, values: values))
    }

    func writeHeartbeat() {
        let name = settings[PostgresKeys.heartbeatTopic]
        let derived =
            settings[PostgresKeys.heartbeatPrefix] + settings[PostgresKeys.topicDelimiter] + prefix
        append(
            topic: name.isEmpty ? derived : name,
            key: Struct(EventSchemas.heartbeatKey, values: [.string(prefix)]),
            value: Struct(EventSchemas.heartbeatValue, values: [.int64(now)]))
    }

    private func append(topic: String, key: Struct, value: Struct) {
        append(ConnectRecord(topic: topic, key: SchemaAndValue(key), value: SchemaAndValue(value)))
    }

    private func append(_ record: ConnectRecord) {
        records.append(SourceRecord(sourcePartition: partition, sourceOffset: nil, record: record))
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

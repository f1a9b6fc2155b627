internal import ConnectAPI

/// The schemas of Debezium's events that do not depend on a table.
enum EventSchemas {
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

    static let transactionBlock = optionalStruct(
        "event.block", ["id": .string, "total_order": .int64, "data_collection_order": .int64])
    static let tableCount = optionalStruct(
        "event.collection", ["data_collection": .string, "event_count": .int64])
    static let transactionKey = Schema.debeziumSchema(
        "connector.common.TransactionMetadataKey", ["id": .string])
    static let transactionValue = Schema.debeziumSchema(
        "connector.common.TransactionMetadataValue",
        [
            "status": .string, "id": .string, "event_count": .optionalInt64,
            "data_collections": .array(of: tableCount).optional(), "ts_ms": .int64,
        ])

    static let heartbeatKey = Schema.debeziumSchema(
        "connector.common.ServerNameKey", ["serverName": .string])
    static let heartbeatValue = Schema.debeziumSchema(
        "connector.common.Heartbeat", ["ts_ms": .int64])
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

    static func envelope(name: String, row: Schema) -> Schema {
        let fields: KeyValuePairs<String, Schema> = [
            "before": row, "after": row, "source": source, "transaction": transactionBlock,
            "op": .string,
            "ts_ms": .optionalInt64, "ts_us": .optionalInt64, "ts_ns": .optionalInt64,
        ]
        return Schema.struct(name: name, fields).modified { $0.version = 2 }
    }

    private static let snapshotMarker = Schema.debeziumEnum(
        allowed: SnapshotMarker.allCases.map(\.rawValue).joined(separator: ",")
    ).modified {
        $0.isOptional = true
        $0.defaultValue = .string(SnapshotMarker.streamed.rawValue)
    }

    private static func optionalStruct(_ name: String, _ fields: KeyValuePairs<String, Schema>)
        -> Schema
    {
        Schema.struct(name: name, fields).modified {
            $0.isOptional = true
            $0.version = 1
        }
    }
}

/// An event's position within a snapshot, which is the value of the field `source.snapshot`.
enum SnapshotMarker: String, CaseIterable {
    case middle = "true"
    case first
    case firstInTable = "first_in_data_collection"
    case lastInTable = "last_in_data_collection"
    case last
    case streamed = "false"
    case incremental
}

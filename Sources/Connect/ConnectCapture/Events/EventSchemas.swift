package import ConnectAPI

/// The schemas of Debezium's events that do not depend on a table.
package enum EventSchemas {
    package static let transactionBlock = optionalStruct(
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

    static func envelope(name: String, row: Schema, source: Schema) -> Schema {
        let fields: KeyValuePairs<String, Schema> = [
            "before": row, "after": row, "source": source, "transaction": transactionBlock,
            "op": .string,
            "ts_ms": .optionalInt64, "ts_us": .optionalInt64, "ts_ns": .optionalInt64,
        ]
        return Schema.struct(name: name, fields).modified { $0.version = 2 }
    }

    package static let snapshotMarker = Schema.debeziumEnum(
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
package enum SnapshotMarker: String, CaseIterable {
    case middle = "true"
    case first
    case firstInTable = "first_in_data_collection"
    case lastInTable = "last_in_data_collection"
    case last
    case streamed = "false"
    case incremental

    /// The value of the field. Null selects the field's default, which is `false`.
    package var value: Value { self == .streamed ? .null : .string(rawValue) }

    /// Creates the marker of a row of a snapshot that is not incremental.
    ///
    /// - Parameter ending: `last` or `lastInTable` if the row ends the snapshot or its table.
    package init(isFirst: Bool, isFirstInTable: Bool, ending: SnapshotMarker?) {
        self =
            isFirst && ending != .last
            ? .first : ending ?? (isFirstInTable ? .firstInTable : .middle)
    }
}

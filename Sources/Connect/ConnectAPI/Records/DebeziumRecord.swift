/// The kind of a record that a capture connector writes in Debezium's format.
package enum DebeziumRecord: Sendable {
    /// A change event, with the fields `op`, `before`, `after` and `source`.
    case envelope
    case heartbeat, schemaChange, transaction
    /// A logical decoding message of PostgreSQL.
    case message

    /// Recognizes an envelope by its schema name, or by its fields if the converter has dropped the name. The Protobuf
    /// converter omits the name's namespace.
    package static func isEnvelope(_ schema: Schema) -> Bool {
        schema.field("op") != nil
            && (schema.name.map { $0.hasSuffix(".Envelope") || $0 == "Envelope" }
                ?? (schema.field("after") != nil))
    }

    /// Recognizes a record other than an envelope by the name of its value's schema.
    package init?(schemaName name: String) {
        if name.hasSuffix("SchemaChangeValue") {
            self = .schemaChange
        } else if !name.hasPrefix("io.debezium.") {
            return nil
        } else if name.hasSuffix(".MessageValue") {
            self = .message
        } else if name.hasSuffix(".TransactionMetadataValue") {
            self = .transaction
        } else if name.hasSuffix(".Heartbeat") {
            self = .heartbeat
        } else {
            return nil
        }
    }

    /// Recognizes a record by its schema, or else by its fields, because schemaless JSON has no schema names.
    package init?(_ record: ConnectRecord) {
        let value = record.value.value
        func has(_ name: String) -> Bool { value[field: name] != nil }
        var hasSource: Bool { value[field: "source"]?[field: "connector"] != nil }
        if let schema = value.struct?.schema, Self.isEnvelope(schema) {
            self = .envelope
        } else if let kind = value.struct?.schema.name.flatMap(Self.init(schemaName:)) {
            self = kind
        } else if let operation = value[field: "op"]?.string,
            has("source") && has("before") && has("after")
                || hasSource
                    && (has("before") || has("after") || operation == "t" || operation == "m")
        {
            self = operation == "m" ? .message : .envelope
        } else if hasSource, has("tableChanges") || has("ddl") {
            self = .schemaChange
        } else if has("data_collections"), has("event_count"), has("status") {
            self = .transaction
        } else if has("ts_ms"), value.fieldCount == 1, record.key.value[field: "serverName"] != nil
        {
            self = .heartbeat
        } else {
            return nil
        }
    }
}

extension ConnectRecord {
    package var isTruncateEvent: Bool {
        value.value[field: "op"]?.string == "t" && DebeziumRecord(self) == .envelope
    }
}

extension Value {
    /// Returns a field of a struct or an entry of a map, without applying a default, or nil if there is none.
    package subscript(field name: String) -> Value? {
        if case .map(let entries) = self { entries[name] } else { self.struct?[name] }
    }

    private var mapEntries: [MapEntry]? {
        if case .map(let entries) = self { entries } else { nil }
    }

    fileprivate var fieldCount: Int? { self.struct?.values.count ?? mapEntries?.count }
}

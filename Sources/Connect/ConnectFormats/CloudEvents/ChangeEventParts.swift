internal import ConnectAPI
internal import TimeFormats

/// The metadata of one Debezium change event, from which the attributes of a CloudEvent are derived.
struct ChangeEventParts {
    typealias Attribute = (name: String, schema: Schema, value: Value)

    private static let transactionFields = ["id", "total_order", "data_collection_order"]
    /// For each connector, the fields of `source` that identify a change.
    private static let positionFields = [
        "postgresql": ["lsn", "txId", "sequence"], "mysql": ["file", "pos"],
        "mariadb": ["file", "pos"],
    ]

    private let source: Struct
    private let operation: String
    private let transaction: Struct?
    let connector: String

    /// Reads the members `source`, `op` and `transaction`. Returns nil unless they describe a change event.
    init?(member: (String) -> Value?) {
        guard let source = member("source")?.struct, let operation = member("op")?.string,
            let connector = source.valueOrDefault(named: "connector").string
        else { return nil }
        (self.source, self.operation, self.connector) = (source, operation, connector)
        transaction = member("transaction")?.struct
    }

    /// Returns a field of `source` as text, which is "null" if the field is missing.
    func sourceFieldText(_ name: String) -> String { source.valueOrDefault(named: name).javaText }

    /// The time of the change in the database, in the format of RFC 3339.
    var time: String {
        LiteralFormat.timestamp.format(source.valueOrDefault(named: "ts_ms").integer ?? 0)
    }

    /// Returns Debezium's event ID, which consists of the server's name and the position in the database's log.
    func generatedID() throws(ConnectError) -> String {
        guard let fields = Self.positionFields[connector] else {
            throw ConnectError(
                .data,
                "The converter cannot generate an ID for an event of the connector \(connector).",
                remedy: "Provide the ID in a header, and add id:header to metadata.source.")
        }
        return (["name"] + fields).map { "\($0):\(sourceFieldText($0))" }.joined(separator: ";")
    }

    /// The `iodebezium` extension attributes. CloudEvents has no 64-bit integers, so such values become strings.
    var extensions: [Attribute] {
        func makeExtensionAttribute(
            _ prefix: String, _ name: String, _ schema: Schema, _ value: Value
        )
            -> Attribute
        {
            let isText = schema.kind == .int64 || schema.kind == .string
            let text: Schema = schema.isOptional ? .optionalString : .string
            return (
                prefix + name.filter { $0.isASCII && ($0.isLetter || $0.isNumber) },
                isText ? text : schema,
                isText && !value.isNull ? .string(value.javaText) : value
            )
        }
        return [("iodebeziumop", .string, .string(operation))]
            + source.schema.fields.map {
                makeExtensionAttribute("iodebezium", $0.name, $0.schema, source.valueOrDefault($0))
            }
            + Self.transactionFields.map {
                makeExtensionAttribute(
                    "iodebeziumtx", $0, .optionalString,
                    transaction?.valueOrDefault(named: $0) ?? .null)
            }
    }
}

extension Struct {
    /// Returns the value of a field or its default, or null if the struct has no such field.
    fileprivate func valueOrDefault(named name: String) -> Value {
        schema.field(name).map(valueOrDefault) ?? .null
    }
}

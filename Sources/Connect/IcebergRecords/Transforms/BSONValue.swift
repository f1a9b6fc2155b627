internal import Bytes
internal import ConnectAPI
internal import ConnectFormats
internal import IcebergFormat
internal import Model
internal import TextFormats

/// A value of a MongoDB document. Debezium writes documents as Extended JSON, in its version 1 or 2.
enum BSONValue {
    typealias Field = (name: String, value: BSONValue)

    case null
    case scalar(Schema, Value)
    case array([BSONValue])
    case document([Field])

    var fields: [Field]? { if case .document(let fields) = self { fields } else { nil } }
    private var elements: [BSONValue]? { if case .array(let values) = self { values } else { nil } }
}

// MARK: Extended JSON

extension BSONValue {
    private static let timestampSchema = Schema.timestamp.optional()

    /// - Parameter field: The name of the record's field that has the text, for error messages.
    init(parsing text: String, field: String) throws(ConnectError) {
        let json: JSONValue
        do {
            json = try JSONValue(parsing: text, options: .init(allowsDuplicateNames: false))
        } catch { throw ConnectError(.data, "The field '\(field)' is \(error).") }
        try self.init(json, path: field)
    }

    private init(_ json: JSONValue, path: String) throws(ConnectError) {
        let value: BSONValue?
        switch json {
        case .null: value = .null
        case .bool(let flag): value = .scalar(.optionalBoolean, .boolean(flag))
        case .string(let text): value = Self.string(text)
        case .number(let number):
            let isInteger = !number.text.utf8.contains(where: ".eE".utf8.contains)
            value =
                isInteger
                ? Self.int32(number.text) ?? Self.int64(number.text)
                : number.double.map(Self.double)
        case .array(let elements):
            value = .array(
                try elements.map { element throws(ConnectError) in try Self(element, path: path) })
        case .object(let members): value = try Self.object(json, members, path: path)
        }
        guard let value else {
            throw ConnectError(.data, "The field '\(path)' has a value that is not valid in BSON.")
        }
        self = value
    }

    /// Returns nil if the object has the name of a type, such as `$oid`, but no valid value of that type.
    private static func object(_ json: JSONValue, _ members: [JSONValue.Member], path: String)
        throws(ConnectError) -> BSONValue?
    {
        guard let first = members.first else { return .document([]) }
        let (content, text) = (first.value, first.value.string)
        switch first.name {
        case "$oid": return text.map { string($0.lowercased()) }
        case "$numberDecimal", "$symbol": return text.map(string)
        case "$numberInt": return text.flatMap(int32)
        case "$numberLong": return text.flatMap(int64)
        case "$numberDouble": return text.flatMap { Double($0) }.map(double)
        case "$undefined": return .null
        case "$date": return date(content)
        case "$timestamp":
            let seconds = content["t"]?.number.flatMap { UInt32($0.text) }
            return seconds.map { .scalar(timestampSchema, .timestamp(Int64($0) * 1_000)) }
        case "$binary":
            return (text ?? content["base64"]?.string).flatMap { SharedBytes(base64: $0)?.array }
                .map(bytes)
        case "$uuid": return text.flatMap { UUID(hyphenated: $0.utf8)?.bigEndianBytes }.map(bytes)
        case "$regex" where text != nil: return regex(content, options: json["$options"])
        case "$regularExpression": return regex(content["pattern"], options: content["options"])
        case "$code":
            guard let code = text.map(string) else { return nil }
            guard let scope = json["$scope"] else { return code }
            return .document([("code", code), ("scope", try Self(scope, path: path + ".scope"))])
        default:
            return .document(
                try members.map { member throws(ConnectError) -> Field in
                    (member.name, try Self(member.value, path: "\(path).\(member.name)"))
                })
        }
    }

    private static func string(_ text: String) -> Self { .scalar(.optionalString, .string(text)) }
    private static func bytes(_ bytes: [UInt8]) -> Self { .scalar(.optionalBytes, .bytes(bytes)) }
    private static func double(_ value: Double) -> Self {
        .scalar(.optionalFloat64, .float64(value))
    }

    private static func int32(_ text: String) -> Self? {
        Int32(text).map { .scalar(.optionalInt32, .int32($0)) }
    }

    private static func int64(_ text: String) -> Self? {
        Int64(text).map { .scalar(.optionalInt64, .int64($0)) }
    }

    private static func date(_ json: JSONValue) -> Self? {
        var millis = (json["$numberLong"]?.string ?? json.number?.text).flatMap { Int64($0) }
        if let micros = json.string.flatMap(ISOTime.timestamp), micros.isMultiple(of: 1_000) {
            millis = micros / 1_000
        }
        return millis.map { .scalar(timestampSchema, .timestamp($0)) }
    }

    private static func regex(_ pattern: JSONValue?, options: JSONValue?) -> Self? {
        guard let pattern = pattern?.string else { return nil }
        return .document([("regex", string(pattern)), ("options", string(options?.string ?? ""))])
    }
}

// MARK: Connect's data model

extension BSONValue {
    /// The value in which each array has become a document with the fields `_0`, `_1` and so on.
    var withArraysAsDocuments: BSONValue {
        switch self {
        case .null, .scalar: self
        case .array(let elements):
            .document(elements.enumerated().map { ("_\($0)", $1.withArraysAsDocuments) })
        case .document(let fields):
            .document(fields.map { ($0.name, $0.value.withArraysAsDocuments) })
        }
    }

    /// Converts the value, and infers its schema, in which everything is optional.
    func converted(path: String) throws(ConnectError) -> (schema: Schema, value: Value) {
        let schema = try Self.commonSchema(of: [self], path: path)
        return (schema, value(as: schema))
    }

    /// Returns the schema that fits all values. Documents get the union of their fields, and nulls alone are strings.
    private static func commonSchema(of all: [BSONValue], path: String) throws(ConnectError)
        -> Schema
    {
        let values = all.filter { if case .null = $0 { false } else { true } }
        switch values.first ?? .null {
        case .null: return .optionalString
        case .scalar(let schema, _):
            let isUniform = values.allSatisfy {
                if case .scalar(let other, _) = $0 { other == schema } else { false }
            }
            if isUniform { return schema }
        case .array:
            let arrays = values.compactMap(\.elements)
            guard arrays.count == values.count else { break }
            return .array(of: try commonSchema(of: Array(arrays.joined()), path: path)).optional()
        case .document:
            let documents = values.compactMap(\.fields)
            guard documents.count == values.count else { break }
            return try structSchema(of: Array(documents.joined()), path: path)
        }
        throw ConnectError(
            .data, "The field '\(path)' has values of different types within one array.",
            remedy: "Set array_handling_mode=document in the settings of MongoDebeziumTransform.")
    }

    private static func structSchema(of fields: [Field], path: String) throws(ConnectError)
        -> Schema
    {
        var groups = Dictionary(grouping: fields) { ExactName($0.name) }
        var schemas: [(name: String, schema: Schema)] = []
        for (name, _) in fields {
            guard let group = groups.removeValue(forKey: ExactName(name)) else { continue }
            let schema = try commonSchema(of: group.map(\.value), path: "\(path).\(name)")
            schemas.append((name, schema))
        }
        return try SchemaBuilder(.struct, isOptional: true).build(adding: schemas)
    }

    private func value(as schema: Schema) -> Value {
        switch self {
        case .null: return .null
        case .scalar(_, let value): return value
        case .array(let elements):
            return .array(elements.map { $0.value(as: schema.valueSchema ?? .optionalString) })
        case .document(let fields):
            var contents = Struct(schema)
            for (name, value) in fields {
                guard let field = schema.field(name) else {
                    preconditionFailure("An inferred schema has every field of its documents.")
                }
                contents.values[field.index] = value.value(as: field.schema)
            }
            return .struct(contents)
        }
    }
}

internal import ConnectAPI
internal import ConnectFormats
internal import ConnectorKit
internal import IcebergFormat
internal import Parquet
internal import TextFormats

/// A field of a table at any level, which converts values to its type. The root column is the struct of a whole row.
final class Column {
    /// The findings of one record's conversion.
    struct Notes {
        /// The dotted names of the fields that have a value but no column.
        var ignoredFields: [String] = []
        /// The positions of the top-level columns whose field has a TOAST placeholder.
        var unchangedColumns: [Int] = []
    }

    /// The position of the column, and the type, of each field of one struct schema.
    private typealias Plan = [(position: Int?, source: SourceType)]

    private static let plansMax = 32

    let field: IcebergField
    /// The dotted name, which is empty for the root.
    let path: String
    let children: [Column]
    private let isCaseInsensitive: Bool
    private let replacesInfinity: Bool
    private let requiredPositions: [Int]
    private var positions: [ExactName: Int] = [:]
    /// True if several names can refer to one child.
    private var hasAliases: Bool
    /// The children's values for a record that lacks their fields.
    private var defaults: [ParquetValue] = []
    private var plans = SchemaCache<Plan>(capacity: plansMax)
    private lazy var json = JSONConverter(
        schemasEnabled: false, decimalFormat: .numeric, replacesNullWithDefault: false,
        cacheSize: Self.plansMax)

    init(_ field: IcebergField, path: String = "", mapping: NameMapping, options: RowOptions)
        throws(ConnectError)
    {
        self.field = field
        self.path = path
        (isCaseInsensitive, replacesInfinity) = (
            options.isCaseInsensitive, options.replacesInfinity
        )
        hasAliases = options.isCaseInsensitive
        let fields = field.type.children
        requiredPositions = fields.indices.filter { fields[$0].isRequired }
        children = try fields.map { child throws(ConnectError) in
            try Column(
                child, path: Self.path(of: child.name, in: path), mapping: mapping,
                options: options)
        }
        defaults = try children.map { child throws(ConnectError) in try child.writeDefault() }
        // A column's own name takes precedence over a mapped name, and both over a name in another case.
        var names = fields.indices.map { (fields[$0].name, $0) }
        for (position, child) in fields.enumerated() {
            names += (mapping.namesByFieldID[child.id] ?? []).map { ($0, position) }
        }
        if isCaseInsensitive { names += names.map { ($0.lowercased(), $1) } }
        positions = Dictionary(names.map { (ExactName($0), $1) }) { first, _ in first }
        hasAliases = hasAliases || positions.count > fields.count
    }

    static func path(of name: String, in parent: String) -> String {
        parent.isEmpty ? name : "\(parent).\(name)"
    }

    /// Returns the position of the child that receives a record's field.
    func position(ofField name: String) -> Int? {
        positions[ExactName(name)]
            ?? (isCaseInsensitive ? positions[ExactName(name.lowercased())] : nil)
    }

    /// Converts a value. The caller checks that a required column does not receive null.
    func convert(_ value: Value, from source: SourceType, notes: inout Notes) throws(ConnectError)
        -> ParquetValue
    {
        switch (field.type, value) {
        case (_, .null):
            // Null is a value of an optional field, whatever its default. In a required field it selects the default.
            guard let schema = source.schema, !schema.isOptional, !schema.defaultValue.isNull else {
                return .null
            }
            return try convert(schema.defaultValue, from: source, notes: &notes)
        case (.struct, .struct), (.struct, .map):
            let values = try convertFields(of: value, schema: source.schema, notes: &notes)
            try checkRequiredFields(in: values)
            return .group(values)
        case (.list, .array(let elements)):
            let type = SourceType(source.schema?.valueSchema)
            return .list(
                try elements.map { element throws(ConnectError) in
                    try children[0].convertElement(element, from: type, notes: &notes)
                })
        case (.map, .map(let entries)):
            return .list(try convertEntries(entries, schema: source.schema, notes: &notes))
        case (.string, .struct) where source.meaning != .variableScaleDecimal, (.string, .map),
            (.string, .array):
            let text = try json.encode(SchemaAndValue(source.schema, value), topic: "")
            return .string(String(decoding: text ?? [], as: UTF8.self))
        default:
            guard let converted = value.primitive(as: field.type, meaning: source.meaning) else {
                throw ConnectError(
                    .data,
                    "The column '\(path)' has the type \(field.type), which cannot hold the record's value of the "
                        + "type \(source.schema?.name ?? value.typeName) exactly.",
                    remedy:
                        "Convert the field with a transform such as Cast, or create the table with another type "
                        + "for this column.")
            }
            if !replacesInfinity, converted.standsForInfinity(in: field.type) {
                throw infinityError
            }
            return converted
        }
    }

    private var infinityError: ConnectError {
        ConnectError(
            .data, "The column '\(path)' has the type \(field.type), which has no infinite value.",
            remedy:
                "To store a date after the year 294000 or before the year -290000, set replace.infinite.times=true."
        )
    }

    /// Converts the fields of a struct, or the entries of a map, to one value for each child.
    func convertFields(
        of value: Value, schema: Schema?, placeholder: ToastPlaceholder? = nil, notes: inout Notes
    ) throws(ConnectError) -> [ParquetValue] {
        var values = defaults
        try forEachField(of: value, schema: schema) {
            name, value, position, source throws(ConnectError) in
            let isUnchanged = placeholder?.matchesAfterConversion(value) ?? false
            guard let position else {
                if !isUnchanged, value.hasData(isSchemaless: source.schema == nil) {
                    notes.ignoredFields.append(Self.path(of: name, in: path))
                }
                return
            }
            if isUnchanged { notes.unchangedColumns.append(position) }
            values[position] =
                isUnchanged
                ? .null : try children[position].convert(value, from: source, notes: &notes)
        }
        return values
    }

    /// Calls `body` for each field of a struct or a map, with the position of the field's column.
    @inline(__always)
    func forEachField(
        of value: Value, schema: Schema?,
        _ body: (_ name: String, Value, _ position: Int?, SourceType) throws(ConnectError) -> Void
    ) throws(ConnectError) {
        if case .struct(let contents) = value {
            let plan = try plans.entry(for: contents.schema, compute: makePlan)
            let fields = contents.schema.fields
            for index in plan.indices {
                try body(
                    fields[index].name, contents.values[index], plan[index].position,
                    plan[index].source)
            }
        } else if case .map(let entries) = value {
            let source = SourceType(schema?.valueSchema)
            var used: Set<Int> = []
            for entry in entries {
                let name = entry.key.javaText
                let position = position(ofField: name)
                if hasAliases { try claim(position, in: &used) }
                try body(name, entry.value, position, source)
            }
        }
    }

    func checkRequiredFields(in values: [ParquetValue], except unchanged: [Int] = [])
        throws(ConnectError)
    {
        for position in requiredPositions {
            guard case .null = values[position], !unchanged.contains(position) else { continue }
            throw children[position].nullError
        }
    }

    private func makePlan(for schema: Schema) throws(ConnectError) -> Plan {
        let plan = schema.fields.map { (position(ofField: $0.name), SourceType($0.schema)) }
        var used: Set<Int> = []
        for (position, _) in plan { try claim(position, in: &used) }
        return plan
    }

    private func claim(_ position: Int?, in used: inout Set<Int>) throws(ConnectError) {
        guard let position, !used.insert(position).inserted else { return }
        throw ConnectError(
            .data, "The record has two fields for the column '\(children[position].path)'.",
            remedy: "Rename or remove one of the fields with the transform ReplaceField.")
    }

    private func convertElement(_ value: Value, from source: SourceType, notes: inout Notes)
        throws(ConnectError) -> ParquetValue
    {
        let converted = try convert(value, from: source, notes: &notes)
        if case .null = converted, field.isRequired { throw nullError }
        return converted
    }

    private func convertEntries(_ entries: [MapEntry], schema: Schema?, notes: inout Notes)
        throws(ConnectError) -> [ParquetValue]
    {
        let (keyType, valueType) = (SourceType(schema?.keySchema), SourceType(schema?.valueSchema))
        var keys: Set<[UInt8]?> = []
        return try entries.map { entry throws(ConnectError) in
            let key = try children[0].convertElement(entry.key, from: keyType, notes: &notes)
            // Distinct keys such as "1" and "01" can become equal, and readers reject a map with repeated keys.
            guard children[0].field.type == .string || keys.insert(SingleValue.encode(key)).inserted
            else {
                throw ConnectError(.data, "The map in the column '\(path)' has a repeated key.")
            }
            return .group([
                key, try children[1].convertElement(entry.value, from: valueType, notes: &notes),
            ])
        }
    }

    /// Returns the `write-default` of format version 3, or null if the field has none.
    private func writeDefault() throws(ConnectError) -> ParquetValue {
        guard let json = field.writeDefault else { return .null }
        guard let value = DefaultValue.decode(json, as: field.type) else {
            throw ConnectError(
                .fatal, "The sink cannot write the default value of the column '\(path)'.",
                remedy: "Remove the column's default value.")
        }
        return value
    }

    private var nullError: ConnectError {
        ConnectError(
            .data, "The column '\(path)' is required, but the record has no value for it.",
            remedy: "Make the column optional, or filter out such records.")
    }
}

extension Value {
    /// Returns false for null, and for a schemaless collection that holds only nulls and other such collections. No
    /// type can be inferred for these values, so they add no column.
    fileprivate func hasData(isSchemaless: Bool) -> Bool {
        if isSchemaless, case .array(let elements) = self {
            return elements.contains { $0.hasData(isSchemaless: true) }
        }
        if isSchemaless, case .map(let entries) = self {
            return entries.contains { $0.value.hasData(isSchemaless: true) }
        }
        return !isNull
    }
}

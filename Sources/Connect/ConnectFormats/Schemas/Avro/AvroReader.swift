internal import ConnectAPI
internal import SchemaFormats
internal import TextFormats

/// The converter from the values of one Avro type to Connect values, together with the resulting Connect schema.
struct AvroReader {
    indirect enum Shape {
        case scalar
        case symbols([String])
        /// An array, or a map with string keys.
        case elements(AvroReader)
        /// An array of records that represents a map.
        case entries(key: AvroReader, value: AvroReader)
        case fields([AvroReader])
        /// A union. The first array maps each branch to its field index in the Connect struct, or to nil for null.
        case union([Int?], fields: [AvroReader])
    }

    var schema: Schema
    let shape: Shape

    func connectValue(_ value: AvroValue, _ expansion: inout ValueExpansionLimit)
        throws(ConnectError)
        -> Value
    {
        switch (shape, value) {
        case (.union(let positions, let fields), .union(let branch, let inner)):
            guard let position = positions[branch] else { return .null }
            // A union becomes a struct with one field per branch, so every branch counts towards the size limit.
            try expansion.add(fields.count)
            var union = Struct(schema)
            union.values[position] = try fields[position].connectValue(inner, &expansion)
            return .struct(union)
        case (_, .union(_, let inner)): return try self.connectValue(inner, &expansion)
        case (.symbols(let symbols), .enumeration(let symbol)): return .string(symbols[symbol])
        case (.elements(let reader), .array(let elements)):
            return .array(
                try elements.map { element throws(ConnectError) in
                    try reader.connectValue(element, &expansion)
                })
        case (.elements(let reader), .map(let entries)):
            return .map(
                try entries.map { entry throws(ConnectError) in
                    MapEntry(entry.key, try reader.connectValue(entry.value, &expansion))
                }.mergingDuplicateKeys())
        case (.entries(let keys, let values), .array(let elements)):
            var entries: [MapEntry] = []
            for case .record(let pair) in elements {
                entries.append(
                    MapEntry(
                        key: try keys.connectValue(pair[0], &expansion),
                        value: try values.connectValue(pair[1], &expansion)))
            }
            return .map(entries.mergingDuplicateKeys())
        case (.fields(let readers), .record(let values)):
            return .struct(
                Struct(
                    schema,
                    values: try readers.indices.map { index throws(ConnectError) in
                        try readers[index].connectValue(values[index], &expansion)
                    }))
        default:
            guard let scalar = Self.convertScalar(value, as: schema) else {
                throw ConnectError(.data, "A value is out of range for the schema \(schema).")
            }
            return scalar
        }
    }

    private static func convertScalar(_ value: AvroValue, as schema: Schema?) -> Value? {
        switch value {
        case .null: return .null
        case .boolean(let flag): return .boolean(flag)
        case .int(let number): return Value(integer: Int64(number), as: schema ?? .int32)
        case .long(let number): return Value(integer: number, as: schema ?? .int64)
        case .float(let number): return .float32(number)
        case .double(let number): return .float64(number)
        case .string(let text): return .string(text)
        case .bytes(let bytes):
            guard case .decimal(let scale) = schema?.logicalType else { return .bytes(bytes) }
            return BigDecimal(unscaledBytes: bytes, scale: scale).map(Value.decimal)
        case .array, .map, .record, .enumeration, .union: return nil
        }
    }

    /// Unwraps schemaless data from the record that has one optional field for each type.
    static func unwrapSchemaless(_ value: AvroValue) -> Value {
        guard case .record(let fields) = value else { return .null }
        for case .union(_, let inner) in fields where inner != .null {
            guard case .array(let elements) = inner else {
                return convertScalar(inner, as: nil) ?? .null
            }
            // The array holds map entries if it is in the record's last field, and ordinary elements otherwise.
            guard case .union(_, .array) = fields.last else {
                return .array(elements.map(unwrapSchemaless))
            }
            var entries: [MapEntry] = []
            for case .record(let pair) in elements where pair.count == 2 {
                entries.append(
                    MapEntry(key: unwrapSchemaless(pair[0]), value: unwrapSchemaless(pair[1])))
            }
            return .map(entries.mergingDuplicateKeys())
        }
        return .null
    }
}

/// The derivation of a Connect schema from an Avro schema. The derivation is the inverse of `AvroSchemaWriter`.
struct AvroReaderBuilder {
    private let avro: AvroSchema
    private let options: AvroOptions
    private(set) var expansion = SchemaExpansionLimit()
    private var defaultExpansion = ValueExpansionLimit(payloadSize: 0)
    private var defaultDecoder: AvroDefaultDecoder
    /// A cache of each type's decoded `connect.default`, because a type is converted again wherever it is used.
    private var connectDefaults: [AvroTypeID: AvroValue] = [:]

    init(_ avro: AvroSchema, options: AvroOptions) {
        self.avro = avro
        self.options = options
        defaultDecoder = AvroDefaultDecoder(avro)
    }

    /// Returns the reader for an Avro type. `fieldDefault` is the default of the field that has this type.
    mutating func reader(
        for id: AvroTypeID, isOptional: Bool = false, fieldDefault: AvroValue? = nil, depth: Int = 0
    ) throws(ConnectError) -> AvroReader {
        let type = avro[id]
        let annotations = JSONValue.object(type.properties)
        try expansion.countNode(depth: depth, cost: 1 + annotations.weight / 16)
        if case .union(let branches) = type.kind, branches.count == 2,
            let null = type.position(of: "null")
        {
            return try reader(for: branches[1 - null], isOptional: true, depth: depth)
        }
        var (builder, shape) = try schemaAndShape(of: type, depth: depth + 1)
        builder.isOptional = builder.isOptional || isOptional
        if options.writesMetadata {
            builder.doc = annotations["connect.doc"]?.string
            builder.apply(annotations: annotations)
        }
        builder.mergeParameters(
            type.properties.filter { $0.name.hasPrefix("avro") }.map {
                .init($0.name, $0.value.string ?? $0.value.text())
            })
        let name = annotations["connect.name"]?.string ?? type.name?.fullName
        if builder.name == nil, name?.hasPrefix(AvroOptions.unnamedRecord) == false {
            builder.name = name
        }
        if options.readsExactValues, builder.name == nil {
            builder.name = Self.timeTypeName(of: type)
        }
        var defaultValue = fieldDefault
        if let json = annotations["connect.default"] {
            defaultValue = try decodeDefault(json, of: id)
        } else if fieldDefault != nil, options.writesMetadata {
            builder.setParameter(AvroOptions.fieldDefault, "true")
        }
        var reader = AvroReader(schema: builder.build(), shape: shape)
        // Skip the default of a struct. The default would refer to its schema, which would have to contain the default.
        if let defaultValue, builder.kind != .struct {
            try expansion.countNode(depth: depth, cost: defaultValue.weight / 16)
            builder.defaultValue = try reader.connectValue(defaultValue, &defaultExpansion)
            reader.schema = builder.build()
        }
        return reader
    }

    private mutating func decodeDefault(_ json: JSONValue, of id: AvroTypeID) throws(ConnectError)
        -> AvroValue
    {
        if let known = connectDefaults[id] { return known }
        let value = try mappingPayloadError { () throws(PayloadError) in
            try defaultDecoder.value(json, as: id)
        }
        connectDefaults[id] = value
        return value
    }

    private mutating func schemaAndShape(of type: AvroType, depth: Int) throws(ConnectError) -> (
        SchemaBuilder, AvroReader.Shape
    ) {
        switch type.kind {
        case .null:
            throw ConnectError(
                .data, "Connect has no equivalent of Avro's null type outside a union.")
        case .boolean: return (SchemaBuilder(.boolean), .scalar)
        case .float: return (SchemaBuilder(.float32), .scalar)
        case .double: return (SchemaBuilder(.float64), .scalar)
        case .string: return (SchemaBuilder(.string), .scalar)
        case .int, .long: return (Self.integerSchema(type), .scalar)
        case .bytes, .fixed: return (Self.bytesSchema(type), .scalar)
        case .enumeration(let symbols):
            try expansion.countNode(
                depth: depth, cost: symbols.reduce(0) { $0 + 1 + $1.utf8.count / 128 })
            return (enumSchema(type, symbols: symbols), .symbols(symbols))
        case .map(let values):
            let values = try reader(for: values, depth: depth)
            return (SchemaBuilder(keys: .string, values: values.schema), .elements(values))
        case .array(let items):
            guard let fields = entryFields(of: avro[items]) else {
                let items = try reader(for: items, depth: depth)
                return (SchemaBuilder(arrayOf: items.schema), .elements(items))
            }
            let (key, value) = (
                try reader(for: fields[0].type, depth: depth),
                try reader(for: fields[1].type, depth: depth)
            )
            return (
                SchemaBuilder(keys: key.schema, values: value.schema),
                .entries(key: key, value: value)
            )
        case .record(let fields):
            return try recordSchemaAndShape(type, fields: fields, depth: depth)
        case .union(let branches): return try unionSchemaAndShape(branches, depth: depth)
        }
    }

    private static func integerSchema(_ type: AvroType) -> SchemaBuilder {
        switch (type.logicalType, type.label, type.property("connect.type")?.string) {
        case (.date, _, _): SchemaBuilder(logical: .date)
        case (.time(.millis), _, _): SchemaBuilder(logical: .time)
        case (.timestamp(.millis), _, _): SchemaBuilder(logical: .timestamp)
        case (_, "long", _): SchemaBuilder(.int64)
        case (_, _, "int8"): SchemaBuilder(.int8)
        case (_, _, "int16"): SchemaBuilder(.int16)
        default: SchemaBuilder(.int32)
        }
    }

    private static func timeTypeName(of type: AvroType) -> String? {
        switch type.logicalType {
        case .time, .timestamp, .localTimestamp: type.property("logicalType")?.string
        default: nil
        }
    }

    private static func bytesSchema(_ type: AvroType) -> SchemaBuilder {
        var builder = SchemaBuilder(.bytes)
        // Read the raw property, because Connect allows scales that Avro's decimal type rejects, such as negative
        // scales.
        if type.property("logicalType")?.string == "decimal" {
            builder = SchemaBuilder(
                logical: .decimal(
                    scale: type.property("scale")?.number.flatMap { Int32($0.text) } ?? 0))
            if let precision = type.property("precision")?.number?.text,
                precision != "\(AvroOptions.defaultPrecision)"
            {
                builder.setParameter(AvroOptions.precision, precision)
            }
        }
        if case .fixed(let size) = type.kind {
            builder.setParameter(AvroOptions.fixedSize, String(size))
        }
        return builder
    }

    private func enumSchema(_ type: AvroType, symbols: [String]) -> SchemaBuilder {
        var builder = SchemaBuilder(.string)
        if options.writesMetadata, let name = type.name?.name {
            if let doc = type.doc { builder.setParameter(AvroOptions.enumDocPrefix + name, doc) }
            if let symbol = type.defaultSymbol {
                builder.setParameter(AvroOptions.enumDefaultPrefix + name, symbols[symbol])
            }
        }
        builder.setParameter(AvroOptions.enumeration, type.label)
        builder.parameters += symbols.map {
            Schema.Parameter("\(AvroOptions.enumeration).\($0)", $0)
        }
        return builder
    }

    private func entryFields(of type: AvroType) -> [AvroField]? {
        guard
            type.label == AvroOptions.mapEntry
                || type.property("connect.internal.type")?.string == "MapEntry",
            case .record(let fields) = type.kind, fields.map(\.name) == ["key", "value"]
        else { return nil }
        return fields
    }

    private mutating func recordSchemaAndShape(_ type: AvroType, fields: [AvroField], depth: Int)
        throws(ConnectError) -> (SchemaBuilder, AvroReader.Shape)
    {
        var (builder, readers) = (SchemaBuilder(.struct), [AvroReader]())
        if options.writesMetadata, let doc = type.doc {
            builder.setParameter(AvroOptions.recordDoc, doc)
        }
        for field in fields {
            if options.writesMetadata, let doc = field.doc {
                builder.parameters.append(
                    Schema.Parameter(AvroOptions.fieldDocPrefix + field.name, doc))
            }
            let reader = try reader(for: field.type, fieldDefault: field.defaultValue, depth: depth)
            builder.addField(field.name, reader.schema)
            readers.append(reader)
        }
        return (builder, .fields(readers))
    }

    private mutating func unionSchemaAndShape(_ branches: [AvroTypeID], depth: Int)
        throws(ConnectError) -> (
            SchemaBuilder, AvroReader.Shape
        )
    {
        var builder = SchemaBuilder(.struct, name: AvroOptions.union)
        var (positions, readers, names) = ([Int?](), [AvroReader](), Set<String>())
        for branch in branches {
            let type = avro[branch]
            guard type.label != "null" else {
                builder.isOptional = true
                positions.append(nil)
                continue
            }
            let name = options.isEnhanced ? type.label : type.label.unqualified
            guard names.insert(name).inserted else {
                throw ConnectError(
                    .data, "Several branches of an Avro union have the name \(name).",
                    remedy: "Set enhanced.avro.schema.support=true.")
            }
            positions.append(readers.count)
            readers.append(try reader(for: branch, isOptional: true, depth: depth))
            builder.addField(name, readers[readers.count - 1].schema)
        }
        return (builder, .union(positions, fields: readers))
    }
}

extension AvroValue {
    /// An estimate of the work to convert this Avro value, which counts towards the schema expansion limit.
    fileprivate var weight: Int {
        switch self {
        case .array(let values), .record(let values): values.reduce(1) { $0 + $1.weight }
        case .map(let entries): entries.reduce(1) { $0 + $1.key.utf8.count / 64 + $1.value.weight }
        case .union(_, let inner): inner.weight
        case .bytes(let bytes): 1 + bytes.count
        case .null, .boolean, .int, .long, .float, .double, .string, .enumeration: 1
        }
    }
}

internal import SchemaFormats
internal import TextFormats

/// The structure of a file's Avro schema, in which Iceberg's field IDs replace the names.
indirect enum AvroLayout: Sendable {
    case null, boolean, int, long, float, double, bytes, string
    case fixed(size: Int)
    case union([AvroLayout])
    case array(AvroLayout)
    case map(AvroLayout)
    case record([Field])

    struct Field: Sendable {
        let id: Int?
        let layout: AvroLayout
    }

    /// The limits of a schema after its named types are expanded. They also reject a recursive schema.
    static let depthMax = 32
    static let typesMax = 4_096

    init(_ schema: AvroSchema) throws(PayloadError) {
        var budget = Self.typesMax
        try self.init(schema.root, in: schema, depth: 0, budget: &budget)
    }

    private init(_ id: AvroTypeID, in schema: AvroSchema, depth: Int, budget: inout Int)
        throws(PayloadError)
    {
        budget -= 1
        guard depth <= Self.depthMax, budget >= 0 else {
            throw PayloadError("The Avro schema is too large or is nested too deeply.")
        }
        func child(_ id: AvroTypeID) throws(PayloadError) -> AvroLayout {
            try AvroLayout(id, in: schema, depth: depth + 1, budget: &budget)
        }
        switch schema.kind(of: id) {
        case .null: self = .null
        case .boolean: self = .boolean
        case .int, .enumeration: self = .int
        case .long: self = .long
        case .float: self = .float
        case .double: self = .double
        case .bytes: self = .bytes
        case .string: self = .string
        case .fixed(let size): self = .fixed(size: size)
        case .union(let branches): self = .union(try branches.map(child))
        case .map(let values): self = .map(try child(values))
        case .array(let items):
            let element = try child(items)
            // The size of the input must limit the number of elements.
            guard !element.isEmpty else {
                throw PayloadError("The Avro schema has an array whose elements occupy no bytes.")
            }
            self = .array(element)
        case .record(let fields):
            self = .record(
                try fields.map { field throws(PayloadError) in
                    Field(
                        id: JSONValue.object(field.properties)["field-id"]?.asInt,
                        layout: try child(field.type))
                })
        }
    }

    /// True if a value occupies no bytes.
    private var isEmpty: Bool {
        if case .record(let fields) = self { return fields.allSatisfy(\.layout.isEmpty) }
        if case .fixed(let size) = self { return size == 0 }
        if case .null = self { return true }
        return false
    }
}

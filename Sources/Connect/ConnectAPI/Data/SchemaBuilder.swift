/// The mutable description of a schema. `build` creates the immutable `Schema`.
public struct SchemaBuilder: Sendable {
    /// The physical type of the schema's values.
    public let kind: Schema.Kind
    /// Whether a value may be null.
    public var isOptional: Bool
    /// The value that replaces null, or `.null` for no default. The value must be valid for the schema.
    public var defaultValue = Value.null
    /// The name of the schema, which may identify a logical type.
    public var name: String?
    /// The version of the schema.
    public var version: Int32?
    /// The documentation of the schema.
    public var doc: String?
    /// The parameters of the schema, such as the scale of a decimal.
    public var parameters: [Schema.Parameter] = []
    /// The fields of a struct, in the order in which they were added.
    public private(set) var fields: [Field] = []
    /// The schema of a map's keys.
    public var keySchema: Schema?
    /// The schema of a map's values or an array's elements.
    public var valueSchema: Schema?

    /// Creates a builder for a primitive type or a struct.
    public init(
        _ kind: Schema.Kind, name: String? = nil, version: Int32? = nil, isOptional: Bool = false
    ) {
        self.kind = kind
        self.name = name
        self.version = version
        self.isOptional = isOptional
    }

    /// Creates a builder for one of Kafka's logical types, with that type's name and the version 1.
    public init(logical type: LogicalType, isOptional: Bool = false) {
        self.init(type.kind, name: type.schemaName, version: 1, isOptional: isOptional)
        if case .decimal(let scale) = type { setParameter("scale", String(scale)) }
    }

    /// Creates a builder for an array whose elements have the schema `element`.
    public init(arrayOf element: Schema, isOptional: Bool = false) {
        self.init(.array, isOptional: isOptional)
        valueSchema = element
    }

    /// Creates a builder for a map with the given schemas of its keys and values.
    public init(keys: Schema, values: Schema, isOptional: Bool = false) {
        self.init(.map, isOptional: isOptional)
        keySchema = keys
        valueSchema = values
    }

    /// Copies all properties of `schema`.
    public init(_ schema: Schema) {
        self.init(schema.kind, metadataOf: schema)
        isOptional = schema.isOptional
        defaultValue = schema.defaultValue
        fields = schema.fields
        keySchema = schema.keySchema
        valueSchema = schema.valueSchema
    }

    /// Copies only the name, version, doc and parameters of `schema`, like Kafka's `SchemaUtil.copySchemaBasics`.
    public init(_ kind: Schema.Kind, metadataOf schema: Schema) {
        self.init(kind, name: schema.name, version: schema.version)
        doc = schema.doc
        parameters = schema.parameters
    }

    /// Appends a field to a struct schema. The caller ensures that the names are distinct.
    public mutating func addField(_ name: String, _ schema: Schema) {
        precondition(kind == .struct, "Only a struct schema has fields.")
        fields.append(Field(name: name, index: fields.count, schema: schema))
    }

    /// Sets the value of the parameter with this name, and appends the parameter if it does not exist.
    public mutating func setParameter(_ name: String, _ value: String) {
        if let index = parameters.firstIndex(where: { $0.name == name }) {
            parameters[index].value = value
        } else {
            parameters.append(Schema.Parameter(name, value))
        }
    }

    /// Creates the schema. An array needs `valueSchema`, and a map also needs `keySchema`.
    public func build() -> Schema {
        precondition(
            (keySchema != nil) == (kind == .map), "Map schemas, and no others, need a key schema.")
        precondition(
            (valueSchema != nil) == (kind == .map || kind == .array),
            "Map and array schemas, and no others, need a value schema.")
        return Schema(self)
    }
}

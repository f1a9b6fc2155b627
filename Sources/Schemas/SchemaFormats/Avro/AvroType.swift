public import TextFormats

/// The name of a record, an enum or a fixed type.
public struct AvroName: Hashable, Sendable {
    /// The name without its namespace.
    public let name: String
    /// The namespace, or nil for the null namespace.
    public let namespace: String?

    /// The namespace and the name, joined by a dot.
    public var fullName: String { namespace.map { $0 + "." + name } ?? name }

    /// Creates a name. If `text` contains a dot, it is a full name and `namespace` is ignored.
    public init(_ text: String, namespace: String? = nil) {
        var namespace = namespace
        if let dot = text.unicodeScalars.lastIndex(of: ".") {
            name = String(text.unicodeScalars[dot...].dropFirst())
            namespace = String(text.unicodeScalars[..<dot])
        } else {
            name = text
        }
        self.namespace = namespace == "" ? nil : namespace
    }
}

/// The position of a type in its `AvroSchema`. Types refer to each other by ID, because records may be recursive.
public struct AvroTypeID: Hashable, Sendable {
    let index: Int
}

/// One type within an `AvroSchema`.
public struct AvroType: Sendable {
    /// The structure of a type.
    public enum Kind: Sendable {
        /// A primitive type.
        case null, boolean, int, long, float, double, bytes, string
        /// An array, with the type of its elements.
        case array(items: AvroTypeID)
        /// A map with string keys, with the type of its values.
        case map(values: AvroTypeID)
        /// A union, with the types of its branches.
        case union([AvroTypeID])
        /// A record, with its fields in the order of their encoding.
        case record([AvroField])
        /// An enum, with its symbols in the order of their numbers.
        case enumeration(symbols: [String])
        /// A byte sequence of a constant length.
        case fixed(size: Int)
    }

    /// The structure of the type.
    public internal(set) var kind: Kind
    /// The name of a record, an enum or a fixed type. Nil for other types.
    public let name: AvroName?
    /// The name that identifies the type in a union: the full name of a named type, and the keyword of any other type.
    public let label: String
    /// The documentation, from the attribute `doc`.
    public internal(set) var doc: String?
    /// The other names under which a writer's schema may declare this type.
    public internal(set) var aliases: [AvroName] = []
    /// The attributes that the specification does not define, such as `logicalType` and `connect.name`.
    public internal(set) var properties: [JSONValue.Member] = []
    /// The logical type, or nil if it is absent, unknown or invalid.
    public internal(set) var logicalType: AvroLogicalType?

    /// The index of the enum's default symbol, which a reader uses in place of a symbol that it does not know.
    public internal(set) var defaultSymbol: Int?
    /// True for a record that was declared with the type `error`.
    var isError = false
    /// True for a named type that a referenced schema defines.
    var isImported = false
    /// The positions of a record's fields, an enum's symbols or a union's branches, by name or label.
    var positions: [String: Int] = [:]
    /// The positions of a union's named branches, by `BranchKey`.
    var namedBranches: [BranchKey: Int] = [:]

    /// A key by which a union branch can match a writer's type: the branch's unqualified name or one of its aliases.
    enum BranchKey: Hashable {
        case unqualified(keyword: String, name: String)
        case alias(keyword: String, name: AvroName)
    }

    init(_ kind: Kind, name: AvroName? = nil) {
        self.kind = kind
        self.name = name
        label = name?.fullName ?? kind.keyword
    }

    /// Returns the value of a custom attribute.
    public func property(_ name: String) -> JSONValue? { JSONValue.object(properties)[name] }

    /// Returns the position of a record's field, an enum's symbol, or the union branch with the label `name`.
    public func position(of name: String) -> Int? { positions[name] }
}

extension AvroType.Kind {
    static let primitives: [String: Self] = [
        "null": .null, "boolean": .boolean, "int": .int, "long": .long, "float": .float,
        "double": .double, "bytes": .bytes, "string": .string,
    ]

    /// The specification's name of the type, such as `long` or `record`.
    public var keyword: String {
        switch self {
        case .null: "null"
        case .boolean: "boolean"
        case .int: "int"
        case .long: "long"
        case .float: "float"
        case .double: "double"
        case .bytes: "bytes"
        case .string: "string"
        case .array: "array"
        case .map: "map"
        case .union: "union"
        case .record: "record"
        case .enumeration: "enum"
        case .fixed: "fixed"
        }
    }
}

/// A field of a record.
public struct AvroField: Sendable {
    /// The name of the field.
    public let name: String
    /// The type of the field's values.
    public let type: AvroTypeID
    /// The documentation, from the attribute `doc`.
    public internal(set) var doc: String?
    /// The default, or nil if the field has none. An invalid default in a stored schema is also nil.
    public internal(set) var defaultValue: AvroValue?
    /// The other names under which a writer's schema may declare this field.
    public internal(set) var aliases: [String] = []
    /// The attributes that the specification does not define.
    public internal(set) var properties: [JSONValue.Member] = []

    /// The field's default as it is written in the schema's JSON.
    var defaultJSON: JSONValue?
    /// The amount that each use of `defaultValue` takes from an `AvroValueBudget`.
    var defaultCost = 0
    /// The field's sort order, or nil for the default order `ascending`.
    var order: String?
}

/// A parsed `.schema` file: an API with its request and response, or a list of records and headers.
public struct SchemaFile: Sendable {
    public let name: String
    public let api: API?
    public let messages: [Message]
}

/// The API-level declarations of a schema file.
public struct API: Hashable, Sendable {
    /// A kind of listener that serves the API.
    public enum Listener: String, Sendable { case broker, controller }

    public let key: Int16
    public let name: String
    public var listeners: [Listener] = []
    /// True if brokers forward the request to the active controller.
    public var isForwarded = false
    /// True if the request requires the `ClusterAction` permission, because only cluster nodes may send it.
    public var needsClusterAction = false
    /// True if the highest version is advertised only when unstable API versions are enabled.
    public var isLatestUnstable = false
    public let documentation: [String]
    public let location: SourceLocation
}

/// The definition of a message, the unit that is encoded and decoded at one version.
public struct Message: Sendable {
    /// The kind of a message, given by the keyword that starts its definition in the schema. Record type IDs are unique
    /// within a kind.
    public enum Kind: String, CaseIterable, Sendable {
        case request, response, header, data, metadata, tiered
        case groupKey = "group-key"
        case groupValue = "group-value"
        case shareKey = "share-key"
        case shareValue = "share-value"
        case transactionKey = "transaction-key"
        case transactionValue = "transaction-value"

        /// True if the schema declares messages of this kind with a record type ID.
        var isNumbered: Bool {
            switch self {
            case .request, .response, .header, .data: false
            default: true
            }
        }
    }

    public let kind: Kind
    /// The API key of a request or response, or the record type ID of a record.
    public let key: Int16?
    public let name: String
    public let versions: VersionRange
    /// The first version with compact lengths and tagged sections, or nil if no version is flexible.
    public let firstFlexible: Int16?
    public let fields: [Field]
    /// Martlet's extension fields of the message itself.
    public let extensions: [Field]
    /// The struct definitions that several fields of the message share.
    public let commonStructs: [Structure]
    public let documentation: [String]
    public let location: SourceLocation

    public func isFlexible(_ version: Int16) -> Bool {
        firstFlexible.map { version >= $0 } ?? false
    }

    /// The flexible versions, if there are any.
    public var flexibleVersions: VersionRange? {
        firstFlexible.flatMap { VersionRange(max($0, versions.lower), versions.upper) }
    }

    /// All structs of the message, in source order.
    public var structures: [Structure] {
        var all: [Structure] = []
        func visit(_ fields: [Field]) {
            for field in fields {
                guard let inline = field.inline else { continue }
                all.append(inline)
                visit(inline.fields + inline.extensions)
            }
        }
        visit(fields + extensions)
        for common in commonStructs {
            all.append(common)
            visit(common.fields + common.extensions)
        }
        return all
    }

    /// The extension fields of the message and of its structs, each with the qualified name of its owner.
    public var allExtensions: [(owner: String, field: Field)] {
        extensions.map { (name, $0) }
            + structures.flatMap { inner in inner.extensions.map { ("\(name).\(inner.name)", $0) } }
    }

    /// Returns true if `name` is not a struct of this message. The name then refers to a `data` message.
    public func embeds(_ name: String) -> Bool { !structures.contains { $0.name == name } }
}

/// A named group of fields.
public struct Structure: Sendable {
    /// The rules by which the fields of a struct are encoded.
    public enum Layout: Sendable {
        /// Kafka's rules.
        case standard
        /// The value of an extension field. The struct has no tagged section, and its last field has no length prefix.
        case extensionValue
        /// Any other struct inside an extension field. The struct has no tagged section.
        case extensionPart
    }

    public let name: String
    public let versions: VersionRange
    public let layout: Layout
    public let fields: [Field]
    /// Martlet's extension fields of the struct.
    public let extensions: [Field]
    public let documentation: [String]
    public let location: SourceLocation
}

/// One field of a message or struct.
public struct Field: Sendable {
    /// The tag number of a tagged field and the versions in which the field is tagged.
    public struct Tag: Hashable, Sendable {
        public let number: UInt32
        public let versions: VersionRange

        var hexadecimal: String { "0x" + String(number, radix: 16) }
    }

    public let name: String
    public let type: FieldType
    /// The versions in which the field exists.
    public let versions: VersionRange
    /// The versions in which the field is nullable.
    public let nullable: VersionRange?
    public let tag: Tag?
    public let defaultValue: DefaultValue?
    /// True if the encoder silently omits the field in versions that lack it, instead of failing on a non-default
    /// value.
    public let isIgnorable: Bool
    /// True if the field keeps its fixed-width length prefix in flexible versions.
    public let isInflexible: Bool
    /// The struct defined by the indented lines below the field, if any.
    public let inline: Structure?
    public let documentation: [String]
    public let location: SourceLocation
}

/// A field's default value, written after `=` in the schema.
public enum DefaultValue: Hashable, Sendable {
    case null
    case bool(Bool)
    case integer(Int64)
    case text(String)
}

/// The type of a field.
public indirect enum FieldType: Hashable, Sendable {
    case bool, int8, int16, uint16, int32, uint32, int64, float64, uuid, string, bytes, records
    /// A name, such as a topic name or group id. It is a string on the wire and decodes to `Identifier`, which compares
    /// by bytes.
    case identifier
    case structure(String)
    case array(FieldType)

    /// The type as a schema spells it.
    var text: String {
        switch self {
        case .structure(let name): name
        case .array(let element): "[\(element.text)]"
        default: "\(self)"
        }
    }

    /// Parses a type such as `int32`, `[string]` or `FetchTopic`. Returns nil if the text is not a valid type.
    public init?(_ text: Substring) {
        if text.hasPrefix("["), text.hasSuffix("]") {
            guard let element = FieldType(text.dropFirst().dropLast()) else { return nil }
            if case .array = element { return nil }
            self = .array(element)
        } else if let primitive = Self.primitives[String(text)] {
            self = primitive
        } else if let first = text.first, first.isUppercase, text.allSatisfy(isNameCharacter) {
            self = .structure(String(text))
        } else {
            return nil
        }
    }

    private static let primitives: [String: FieldType] = [
        "bool": .bool, "int8": .int8, "int16": .int16, "uint16": .uint16, "int32": .int32,
        "uint32": .uint32, "int64": .int64, "float64": .float64, "uuid": .uuid,
        "string": .string, "identifier": .identifier, "bytes": .bytes, "records": .records,
    ]

    /// The element type of an array, or the type itself otherwise.
    public var element: FieldType {
        if case .array(let element) = self { element } else { self }
    }

    /// The name of the struct if the type is a struct or an array of structs.
    public var structureName: String? {
        if case .structure(let name) = element { name } else { nil }
    }

    /// Whether the type is encoded as a string.
    public var isString: Bool { self == .string || self == .identifier }

    public var isArray: Bool { if case .array = self { true } else { false } }

    /// True if an encoded value of this type begins with its length or its element count.
    public var hasLengthPrefix: Bool { canBeNull && (isArray || structureName == nil) }

    /// True if the wire format can represent null for this type.
    public var canBeNull: Bool {
        switch self {
        case .string, .identifier, .bytes, .records, .structure, .array: true
        default: false
        }
    }

    /// The value range of an integer type, or nil for other types.
    var integerRange: ClosedRange<Int64>? {
        switch self {
        case .int8: Int64(Int8.min)...Int64(Int8.max)
        case .int16: Int64(Int16.min)...Int64(Int16.max)
        case .uint16: 0...Int64(UInt16.max)
        case .int32: Int64(Int32.min)...Int64(Int32.max)
        case .uint32: 0...Int64(UInt32.max)
        case .int64: Int64.min...Int64.max
        default: nil
        }
    }
}

/// Returns true for the characters allowed in names: ASCII letters and digits.
func isNameCharacter(_ character: Character) -> Bool {
    character.isASCII && (character.isLetter || character.isNumber)
}

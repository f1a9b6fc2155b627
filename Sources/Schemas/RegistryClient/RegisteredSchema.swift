public import SchemaFormats
internal import TextFormats

/// The text of a schema, with its type and its references.
public struct SchemaDefinition: Hashable, Sendable {
    /// The format of the schema.
    public var type: SchemaType
    /// The schema in the syntax of its format.
    public var text: String
    /// The registered schemas that the text refers to directly.
    public var references: [SchemaReference]

    /// Creates a definition without parsing its text.
    public init(type: SchemaType, text: String, references: [SchemaReference] = []) {
        self.type = type
        self.text = text
        self.references = references
    }

    init(response json: JSONValue) throws(RegistryClientError) {
        guard let type = SchemaType(rawValue: json["schemaType"]?.string ?? "AVRO") else {
            throw .missingMember("schemaType")
        }
        self.init(type: type, text: try json.string("schema"))
        for reference in json["references"]?.array ?? [] {
            references.append(
                SchemaReference(
                    name: try reference.string("name"), subject: try reference.string("subject"),
                    version: try reference.int32("version")))
        }
    }

    var requestBody: JSONValue {
        var members = [JSONValue.Member(name: "schema", value: .string(text))]
        // Registries before Confluent Platform 5.5 support only Avro, and reject the member `schemaType`.
        if type != .avro {
            members.append(.init(name: "schemaType", value: .string(type.rawValue)))
        }
        guard !references.isEmpty else { return .object(members) }
        let list = references.map {
            JSONValue.object([
                .init(name: "name", value: .string($0.name)),
                .init(name: "subject", value: .string($0.subject)),
                .init(name: "version", value: .integer($0.version)),
            ])
        }
        return .object(members + [.init(name: "references", value: .array(list))])
    }
}

/// The schema that an application defines for its own data. Caches use the object's identity as the key, so create each
/// `LocalSchema` only once.
public final class LocalSchema: Hashable, Sendable {
    /// The schema's format, text and references.
    public let definition: SchemaDefinition
    /// A name that replaces the schema's `fullName` in the record name strategies, or nil to use `fullName`.
    let recordName: String?

    /// Creates a local schema. A `recordName` replaces the schema's own name in the record name strategies.
    public init(_ definition: SchemaDefinition, recordName: String? = nil) {
        self.definition = definition
        self.recordName = recordName
    }

    public static func == (first: LocalSchema, second: LocalSchema) -> Bool { first === second }
    public func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}

/// A schema as it is registered under one version of a subject.
public struct RegisteredSchema: Hashable, Sendable {
    /// The subject under which the schema is registered.
    public let subject: String
    /// The version number. The first version of a subject is 1.
    public let version: Int32
    /// The schema ID, which serializers write in front of each payload.
    public let id: Int32
    /// The GUID in the text form of a UUID, if the registry provides one.
    public let guid: String?
    /// The schema's format, text and references.
    public let definition: SchemaDefinition

    init(response json: JSONValue) throws(RegistryClientError) {
        subject = try json.string("subject")
        version = try json.int32("version")
        id = try json.int32("id")
        guid = json["guid"]?.string
        definition = try SchemaDefinition(response: json)
    }
}

extension JSONValue {
    var int32: Int32? { number.flatMap { Int32($0.text) } }

    func string(_ name: String) throws(RegistryClientError) -> String {
        guard let value = self[name]?.string else { throw .missingMember(name) }
        return value
    }

    func int32(_ name: String) throws(RegistryClientError) -> Int32 {
        guard let value = self[name]?.int32 else { throw .missingMember(name) }
        return value
    }

    func list<Element>(of name: String, _ convert: (JSONValue) -> Element?)
        throws(RegistryClientError) -> [Element]
    {
        guard let elements = array?.compactMap(convert), elements.count == array?.count else {
            throw .missingMember(name)
        }
        return elements
    }
}

extension RegistryClientError {
    static func missingMember(_ name: String) -> Self {
        Self(
            .invalidResponse,
            "The response has no valid \(name). Check that the configured URL points to a schema registry."
        )
    }
}

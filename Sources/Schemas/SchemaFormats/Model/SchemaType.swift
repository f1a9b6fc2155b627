/// A schema language. The raw value is the `schemaType` of the registry's REST API.
public enum SchemaType: String, CaseIterable, Hashable, Sendable {
    /// Apache Avro.
    case avro = "AVRO"
    /// JSON Schema.
    case json = "JSON"
    /// Protocol Buffers.
    case protobuf = "PROTOBUF"
}

/// A dependency of one schema on a registered version of another.
public struct SchemaReference: Hashable, Sendable {
    /// The name by which the schema refers to the dependency: an Avro full name, an import path or a `$ref` address.
    public var name: String
    /// The subject under which the referenced schema is registered.
    public var subject: String
    /// The version of the dependency, from 1. In a request, -1 selects the latest version.
    public var version: Int32

    /// Creates a reference to one version of a subject.
    public init(name: String, subject: String, version: Int32) {
        self.name = name
        self.subject = subject
        self.version = version
    }
}

/// A `SchemaReference` together with the schema text that it refers to.
public struct ResolvedReference: Hashable, Sendable {
    /// The name with which the referring schema refers to this schema.
    public var name: String
    /// The text of the referenced schema.
    public var text: String

    /// Creates a reference whose text has been fetched.
    public init(name: String, text: String) {
        self.name = name
        self.text = text
    }
}

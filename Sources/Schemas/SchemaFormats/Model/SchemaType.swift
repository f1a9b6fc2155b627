/// A schema language. The raw value is the `schemaType` of the registry's REST API.
public enum SchemaType: String, CaseIterable, Hashable, Sendable {
    case avro = "AVRO"
    case json = "JSON"
    case protobuf = "PROTOBUF"
}

/// A dependency of one schema on a registered version of another.
public struct SchemaReference: Hashable, Sendable {
    /// The name by which the schema refers to the dependency: an Avro full name, an import path or a `$ref` address.
    public var name: String
    public var subject: String
    /// The version of the dependency, from 1. In a request, -1 selects the latest version.
    public var version: Int32

    public init(name: String, subject: String, version: Int32) {
        self.name = name
        self.subject = subject
        self.version = version
    }
}

/// A `SchemaReference` together with the schema text that it refers to.
public struct ResolvedReference: Hashable, Sendable {
    public var name: String
    public var text: String

    public init(name: String, text: String) {
        self.name = name
        self.text = text
    }
}

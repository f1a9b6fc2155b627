internal import TextFormats

/// The `metadata` of a data contract. The registry stores and merges it, and clients interpret it.
struct SchemaMetadata: Hashable, Sendable {
    /// The property in which a client asks the registry to record the version number.
    static let versionProperty = "confluent:version"

    /// The tags of each field, keyed by the field's path.
    var tags: [String: Set<String>] = [:]
    var properties: [String: String] = [:]
    /// The names of the properties that hold secrets.
    var sensitive: Set<String> = []

    init() {}

    init(_ json: JSONValue) throws(RegistryError) {
        func objectMembers(_ value: JSONValue?) throws(RegistryError) -> [JSONValue.Member] {
            guard let value else { return [] }
            guard let members = value.members else {
                throw .malformed("metadata", expected: "an object")
            }
            return members
        }
        func stringSet(_ value: JSONValue?) throws(RegistryError) -> Set<String> {
            guard let value else { return [] }
            guard let texts = value.array?.compactMap(\.scalarText),
                texts.count == value.array?.count
            else { throw .malformed("metadata", expected: "an object whose lists contain strings") }
            return Set(texts)
        }
        _ = try objectMembers(json)
        for member in try objectMembers(json.field("tags")) {
            tags[member.name] = try stringSet(member.value)
        }
        for member in try objectMembers(json.field("properties")) where member.value != .null {
            guard let text = member.value.scalarText else {
                throw .malformed("metadata.properties", expected: "an object of strings")
            }
            properties[member.name] = text
        }
        sensitive = try stringSet(json.field("sensitive"))
    }

    var json: JSONValue {
        func sortedObject(_ members: [JSONValue.Member]) -> JSONValue? {
            members.isEmpty ? nil : .object(members.sorted { $0.name < $1.name })
        }
        return JSONValue(fields: [
            "tags": sortedObject(
                tags.map { .init(name: $0, value: .array($1.sorted().map(JSONValue.string))) }),
            "properties": sortedObject(properties.map { .init(name: $0, value: .string($1)) }),
            "sensitive": .nonEmpty(sensitive.sorted().map(JSONValue.string)),
        ])
    }

    /// The bytes of the metadata that are hashed into the schema's GUID.
    var digestInput: [UInt8] {
        let texts =
            tags.sorted { $0.key < $1.key }.flatMap { [$0.key] + $0.value.sorted() }
            + properties.sorted { $0.key < $1.key }.flatMap { [$0.key, $0.value] }
            + sensitive.sorted()
        return texts.flatMap(\.utf8)
    }

    /// The field names that no version of the subject may use.
    var reservedFields: Set<String> {
        let names = properties["confluent:reserved"]?.split(separator: ",") ?? []
        return Set(names.map { $0.filter { !$0.isWhitespace } }.filter { !$0.isEmpty })
    }

    /// Merges metadata. Later arguments take precedence. Returns nil if every argument is nil.
    static func merging(_ layers: SchemaMetadata?...) -> SchemaMetadata? {
        layers.compactMap { $0 }.reduce(nil) { (merged: SchemaMetadata?, layer) in
            var merged = merged ?? SchemaMetadata()
            merged.tags.merge(layer.tags) { $1 }
            merged.properties.merge(layer.properties) { $1 }
            merged.sensitive.formUnion(layer.sensitive)
            return merged
        }
    }
}

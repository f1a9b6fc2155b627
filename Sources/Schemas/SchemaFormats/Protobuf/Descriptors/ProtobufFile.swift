/// A parsed and linked .proto file.
struct ProtobufFile: Sendable {
    struct Service: Sendable {
        let name: String
        let options: [ProtobufOption]
        let methods: [Method]
    }

    struct Method: Sendable {
        let name: String
        let options: [ProtobufOption]
        let input: ProtobufTypeName?
        let output: ProtobufTypeName?
        let streamsInput: Bool
        let streamsOutput: Bool
    }

    /// `proto2` or `proto3`, or nil if the file has no syntax statement.
    let syntax: String?
    let package: String?
    let imports: [String]
    let publicImports: [String]
    let options: [ProtobufOption]
    let messages: [ProtobufMessage]
    let enums: [ProtobufEnum]
    let extensions: [ProtobufField]
    let services: [Service]

    init(_ pair: DescriptorPair) {
        syntax = pair.parsed.stringField(12)
        package = pair.parsed.stringField(2)
        let (scope, isProto3) = (package.map { $0 + "." } ?? "", syntax == "proto3")
        let publicIndexes = Set(pair.parsed.numericFields(10))
        let allImports = zip(UInt64(0)..., pair.parsed.stringFields(3))
        imports = allImports.filter { !publicIndexes.contains($0.0) }.map(\.1)
        publicImports = allImports.filter { publicIndexes.contains($0.0) }.map(\.1)
        options = pair.options(8)
        messages = pair.childElements(4).map {
            ProtobufMessage($0, package: scope, isProto3: isProto3)
        }
        enums = pair.childElements(5).map { ProtobufEnum($0, scope: scope) }
        extensions = pair.childElements(7).map { ProtobufField($0, isProto3: isProto3) }
        services = pair.childElements(6).map { service in
            let methods = service.childElements(2).map {
                Method(
                    name: $0.name, options: $0.options(4), input: $0.typeName(2),
                    output: $0.typeName(3),
                    streamsInput: $0.parsed.boolField(5) == true,
                    streamsOutput: $0.parsed.boolField(6) == true)
            }
            return Service(name: service.name, options: service.options(3), methods: methods)
        }
    }
}

/// The messages and enums of a file and of everything that it imports, by full name.
public struct ProtobufTypes: Sendable {
    private var messages: [String: ProtobufMessage] = [:]
    private var enums: [String: ProtobufEnum] = [:]
    /// The full names of the extensions, which include the custom options.
    private(set) var extensionNames: Set<String> = []

    mutating func add(_ file: ProtobufFile) {
        let all = file.messages.flatMap(\.withDescendants)
        let package = file.package.map { $0 + "." } ?? ""
        extensionNames.formUnion(file.extensions.map { package + $0.name })
        for message in all {
            messages[message.fullName] = message
            extensionNames.formUnion(message.extensions.map { message.fullName + "." + $0.name })
        }
        for enumeration in file.enums + all.flatMap(\.enums) {
            enums[enumeration.fullName] = enumeration
        }
    }

    /// Returns the message with this full name, or nil if there is none.
    public func message(named fullName: String) -> ProtobufMessage? { messages[fullName] }

    /// Returns the type of a message, group or map field, or nil for another field.
    public func message(of field: ProtobufField) -> ProtobufMessage? {
        field.typeName.flatMap { messages[$0] }
    }

    /// Returns the type of an enum field, or nil for another field.
    public func enumeration(of field: ProtobufField) -> ProtobufEnum? {
        field.typeName.flatMap { enums[$0] }
    }

    /// Returns the key and value fields of a map field, or nil for another field.
    public func mapEntry(of field: ProtobufField) -> (key: ProtobufField, value: ProtobufField)? {
        guard field.label == .repeated, field.kind == .message, let entry = message(of: field),
            entry.isMapEntry, let key = entry.field(number: 1),
            let value = entry.field(number: 2)
        else { return nil }
        return (key, value)
    }
}

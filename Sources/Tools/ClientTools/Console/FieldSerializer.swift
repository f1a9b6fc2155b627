internal import Bytes
internal import Platform
internal import RegistryClient
internal import SchemaFormats
internal import TextFormats
internal import ToolKit

/// A converter from the text of a key or value to its bytes, for the line readers of Confluent's console producers.
enum FieldSerializer: Sendable {
    /// The text itself.
    case text
    /// A big-endian integer of this many bytes.
    case integer(size: Int)
    /// A payload with a schema ID. The text is the payload's JSON form.
    case schema(SchemaFieldSerializer)

    private static let byClass: [String: FieldSerializer] = [
        "StringSerializer": .text, "ByteArraySerializer": .text,
        "ShortSerializer": .integer(size: 2),
        "IntegerSerializer": .integer(size: 4), "LongSerializer": .integer(size: 8),
    ]

    /// Creates the serializer of the keys or the values of a line reader for `type`.
    init(_ type: SchemaType, isKey: Bool, _ properties: Properties, _ host: ToolContext)
        throws(ToolFailure)
    {
        guard isKey, let className = properties["key.serializer"] else {
            self = .schema(try SchemaFieldSerializer(type, isKey: isKey, properties, host))
            return
        }
        guard let known = Self.byClass[className.simpleClassName] else {
            let all = Self.byClass.keys.sorted().joined(separator: ", ")
            throw .usage("Unknown serializer \(className). Supported serializers: \(all)")
        }
        self = known
    }

    func bytes(of text: SharedBytes, topic: String) throws(ToolFailure) -> SharedBytes {
        switch self {
        case .text: return text
        case .schema(let serializer): return try serializer.bytes(of: text, topic: topic)
        case .integer(let size):
            guard let number = text.utf8.flatMap({ Int64($0) }),
                [0, -1].contains(number >> (8 * size - 1))
            else {
                throw .failed("The text is not an integer of \(8 * size) bits.")
            }
            return SharedBytes(
                (0..<size).reversed().map { UInt8(truncatingIfNeeded: number >> (8 * $0)) })
        }
    }
}

/// The serializer that the properties `value.schema`, `value.schema.file`, `value.schema.id` and `value.refs`
/// configure, or their equivalents for keys.
struct SchemaFieldSerializer: Sendable {
    private static let jsonDepthMax = 256

    private let isKey: Bool
    private let local: LocalSchema?
    private let selector: WriterSchemaSelector
    /// The full name of the Protobuf message, if it is not the first one of the file.
    private let messageName: String?

    init(_ type: SchemaType, isKey: Bool, _ properties: Properties, _ host: ToolContext)
        throws(ToolFailure)
    {
        let part = isKey ? "key" : "value"
        self.isKey = isKey
        messageName = properties["\(part).schema.full.name"]
        var text = properties["\(part).schema"]
        if text == nil, let path = properties["\(part).schema.file"] {
            text = try host.text(ofFile: path)
        }
        let references = try properties["\(part).refs"].map(Self.references) ?? []
        local = text.map { [messageName] in
            LocalSchema(
                SchemaDefinition(type: type, text: $0, references: references),
                recordName: messageName)
        }
        var all = properties.dictionary
        if let id = all["\(part).schema.id"] { all["use.schema.id"] = id }
        let usesRegistered =
            all["use.schema.id"] != nil || all["use.latest.version"]?.lowercased() == "true"
        guard local != nil || usesRegistered else {
            throw .usage(
                "The \(part) has no schema. Set one of the properties \(part).schema, \(part).schema.file, "
                    + "\(part).schema.id and use.latest.version=true.")
        }
        all["auto.register.schemas"] =
            usesRegistered ? "false" : all["auto.register.schemas"] ?? all["auto.register"]
        let client = try SchemaRegistryClient(toolProperties: all)
        do {
            // An invalid schema is reported before the user types any input.
            _ = try local.map(client.schema(for:))
            selector = WriterSchemaSelector(
                client, settings: try SerializerSettings(properties: all, isKey: isKey))
        } catch {
            throw .failed("\(error)")
        }
    }

    private static func references(_ text: String) throws(ToolFailure) -> [SchemaReference] {
        let invalid = ToolFailure.usage(
            "References must be a JSON array of objects with a name, a subject and a version.")
        let elements: [JSONValue]?
        do { elements = try JSONValue(parsing: text).array } catch { throw invalid }
        guard let elements else { throw invalid }
        return try elements.map { json throws(ToolFailure) in
            guard let name = json["name"]?.string, let subject = json["subject"]?.string,
                let version = json["version"]?.number.flatMap({ Int32($0.text) })
            else { throw invalid }
            return SchemaReference(name: name, subject: subject, version: version)
        }
    }

    func bytes(of text: SharedBytes, topic: String) throws(ToolFailure) -> SharedBytes {
        guard let text = text.utf8 else { throw .failed("The text is not valid UTF-8.") }
        do {
            let json = try JSONValue(parsing: text, options: .init(depthMax: Self.jsonDepthMax))
            let writer = try selector.writerSchema(for: local, topic: topic, isKey: isKey)
            guard case .protobuf(let file) = writer.schema, let messageName else {
                return SharedBytes(writer.prefix + (try writer.schema.encode(json)))
            }
            guard let message = file.types.message(named: messageName) else {
                throw PayloadError("The schema declares no message \(messageName).")
            }
            return SharedBytes(writer.prefix + (try file.encode(json: json, as: message)))
        } catch let error as JSONValue.ParseError {
            throw .failed("The text is \(error).")
        } catch {
            throw .failed("\(error)")
        }
    }
}

extension SchemaRegistryClient {
    /// Creates a client from the properties of a line reader or a formatter.
    convenience init(toolProperties: [String: String]) throws(ToolFailure) {
        let properties = ToolDefaults.addingEnvironmentDefaults(
            toolProperties, from: HostProcess.environment)
        let configuration: RegistryClientConfiguration
        do { configuration = try RegistryClientConfiguration(properties: properties) } catch {
            throw .usage("\(error)")
        }
        self.init(configuration)
    }
}

extension Properties {
    var dictionary: [String: String] {
        Dictionary(keys.compactMap { key in self[key].map { (key, $0) } }) { $1 }
    }
}

extension String {
    /// The name of a Java class without its package and its enclosing classes.
    var simpleClassName: String { split { $0 == "." || $0 == "$" }.last.map(String.init) ?? "" }
}

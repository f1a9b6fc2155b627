// Serves the serdes of MartletSchemas, the Connect converters and the parts of `AvroSchema` that `AnySchema` lacks to
// the tests in Tests/Integration. Each line of standard input is a request in JSON, and each line of standard output is
// its response. Bytes are in Base64, and a failed operation returns {"error": "…", "kind": "…"}.
//
//     resolve     schema, writer, payload                          -> payload
//     writeFile   schema, codec, payloads                          -> payload (a container file)
//     serialize   serde, topic, value (JSON of the serde's model)  -> payload
//     deserialize serde, topic, payload, header                    -> value
//     convert     from, to, topic, payload, header                 -> payload
//     slowRegistry  properties, url                                -> value (see `SlowRegistryScenario`)
//
//     serde       {"format": "avro", "model": "order", "schema": "…", "message": "…", "references": […],
//                  "properties": {…}}
//     converter   {"class": "AvroConverter", "properties": {…}}

import Bytes
import ConnectAPI
import ConnectFormats
import MartletClient
import MartletSchemas
import Platform
import SchemaFormats
import TextFormats

extension JSONValue {
    var bytes: [UInt8]? { string.flatMap { SharedBytes(base64: $0)?.array } }
    var properties: [String: String] {
        Dictionary((self["properties"]?.members ?? []).map { ($0.name, $0.value.string ?? "") }) {
            $1
        }
    }

    init(bytes: [UInt8]?) { self = bytes.map { .string(SharedBytes($0).base64) } ?? .null }

    func text(_ name: String) -> String { self[name]?.string ?? "" }
}

/// The state that requests share. Serdes and converters are reused, so that the tests can observe their caches.
final class Server {
    private let plugins = PluginRegistry(ConverterPlugins.all + SchemaConverterPlugins.all)
    private var converters: [JSONValue: any Converter] = [:]
    private var serdes: [JSONValue: Serde<[UInt8]>] = [:]

    func respond(to request: JSONValue) throws -> (name: String, value: JSONValue) {
        let payload = request["payload"]?.bytes
        var context = SerializationContext(
            topic: request.text("topic"), isKey: request["isKey"]?.bool ?? false)
        context.headers =
            request["header"].map {
                [RecordHeader(key: SchemaFraming.valueHeader, value: $0.bytes)]
            } ?? []
        switch request.text("operation") {
        case "serialize":
            let json = Array((request["value"] ?? .null).text().utf8)
            return (
                "payload",
                JSONValue(
                    bytes: try serde(request["serde"] ?? .null).serialize(json, context: context))
            )
        case "deserialize":
            let json = try serde(request["serde"] ?? .null).deserialize(
                payload ?? [], context: context)
            return ("value", try JSONValue(parsing: String(decoding: json, as: UTF8.self)))
        case "convert":
            let data = try converter(request["from"] ?? .null).decode(payload, topic: context.topic)
            { name in
                context.headers.last { $0.key == name }?.value
            }
            return (
                "payload",
                JSONValue(
                    bytes: try converter(request["to"] ?? .null).encode(data, topic: context.topic))
            )
        default: return try respondForAvro(to: request, payload: payload ?? [])
        }
    }

    private func respondForAvro(to request: JSONValue, payload: [UInt8]) throws -> (
        String, JSONValue
    ) {
        let schema = try AvroSchema(parsing: request.text("schema"))
        if let codec = AvroCodec(rawValue: request.text("codec")) {
            var writer = try AvroContainerWriter(
                schema: schema, codec: codec, syncMarker: Array(1...16))
            let blocks = try (request["payloads"]?.array ?? []).flatMap {
                try writer.append($0.bytes ?? [])
            }
            return ("payload", JSONValue(bytes: blocks + (try writer.flush())))
        }
        let value = try schema.value(
            fromPayload: payload[...], writer: AvroSchema(parsing: request.text("writer")))
        return ("payload", JSONValue(bytes: try schema.payload(for: value)))
    }

    private func converter(_ json: JSONValue) throws -> any Converter {
        let converter =
            try converters[json]
            ?? plugins.makeConverter(json.text("class"), properties: json.properties, isKey: false)
        converters[json] = converter
        return converter
    }

    private func serde(_ json: JSONValue) throws -> Serde<[UInt8]> {
        if let serde = serdes[json] { return serde }
        let serde =
            switch json.text("model") {
            case "shapes": try serde(json, of: Shapes.self)
            case "payment": try serde(json, of: Payment.self)
            case "summary": try serde(json, of: Summary.self)
            default: try serde(json, of: Order.self)
            }
        serdes[json] = serde
        return serde
    }

    /// Returns a serde whose values are the JSON form of `Model`.
    private func serde<Model: Codable & SendableMetatype>(_ json: JSONValue, of: Model.Type) throws
        -> Serde<[UInt8]>
    {
        let registry = SchemaRegistryClient(
            try RegistryClientConfiguration(properties: json.properties))
        let settings = try SerializerSettings(properties: json.properties, isKey: false)
        let schema = json["schema"]?.string
        let references = (json["references"]?.array ?? []).map {
            SchemaReference(name: $0.text("name"), subject: $0.text("subject"), version: 1)
        }
        let typed: Serde<Model> =
            switch json.text("format") {
            case "avro":
                .avro(
                    schema: schema, references: references, registry: registry, settings: settings)
            case "json":
                .jsonSchema(
                    schema: schema, references: references, registry: registry, settings: settings)
            default:
                .protobuf(
                    schema: schema, message: json["message"]?.string, references: references,
                    registry: registry, settings: settings)
            }
        let plain = Serde<Model>.json()
        return Serde(
            serialize: { try typed.serialize(plain.deserialize($0, context: $1), context: $1) },
            deserialize: { try plain.serialize(typed.deserialize($0, context: $1), context: $1) })
    }
}

func runSlowRegistryScenario(_ request: JSONValue) async throws -> JSONValue {
    let configuration = KafkaConfiguration(properties: request.properties)
    let scenario = SlowRegistryScenario(
        kafka: try KafkaClient(configuration), registryURL: request.text("url"))
    return .array(try await scenario.run().map { $0.map { .number(JSONNumber($0)) } ?? .null })
}

let server = Server()
while let line = readLine() {
    var members: [JSONValue.Member]
    do {
        let request = try JSONValue(parsing: line)
        let (name, value) =
            request.text("operation") == "slowRegistry"
            ? ("value", try await runSlowRegistryScenario(request))
            : try server.respond(to: request)
        members = [.init(name: name, value: value)]
    } catch {
        let kind =
            (error as? ConnectError).map { "\($0.kind)" }
            ?? (error as? RegistryClientError).map { "\($0.kind)" }
        members = [
            .init(name: "error", value: .string("\(error)")),
            .init(name: "kind", value: .string(kind ?? "\(type(of: error))")),
        ]
    }
    try StandardStreams.write(SharedBytes(utf8: JSONValue.object(members).text() + "\n"))
}

// Serves the operations of `AnySchema` to the differential tests in Tests/Integration. Each line of standard input is a
// request in JSON, and each line of standard output is its response.
//
//     schema    {"type": "AVRO", "text": "…", "references": [{"name": "…", "text": "…"}], "isNew": true}
//     request   {"operation": "…", "schema": schema, …}
//
//     parse                               -> canonical, normalized, fullName, serialized
//     compare   writer, policy            -> incompatibilities
//     encode    value (JSON text)         -> payload (Base64)
//     decode    payload                   -> value (JSON text)
//     read      payload, writer           -> {}
//
// A failed operation returns {"schemaError": "…"} or {"payloadError": "…"}.

import Bytes
import Platform
import SchemaFormats
import TextFormats

/// Parses schemas, and keeps the most recent schemas because consecutive requests usually repeat them.
struct SchemaCache {
    private var schemas: [[UInt8]: AnySchema] = [:]

    mutating func schema(_ json: JSONValue?) throws -> AnySchema {
        guard let json, let type = json["type"]?.string.flatMap(SchemaType.init),
            let text = json["text"]?.string
        else {
            throw SchemaError("the request has no schema")
        }
        let key = Array(json.text().utf8)
        if let known = schemas[key] { return known }
        let references = (json["references"]?.array ?? []).map {
            ResolvedReference(name: $0["name"]?.string ?? "", text: $0["text"]?.string ?? "")
        }
        let schema = try AnySchema(
            type, parsing: text, references: references, isNew: json["isNew"]?.bool ?? true)
        if schemas.count >= 8 { schemas = [:] }
        schemas[key] = schema
        return schema
    }
}

func object(_ members: KeyValuePairs<String, String?>) -> JSONValue {
    .object(members.map { .init(name: $0.key, value: $0.value.map(JSONValue.string) ?? .null) })
}

func respond(to request: JSONValue, cache: inout SchemaCache) throws -> JSONValue {
    let schema = try cache.schema(request["schema"])
    let payload = (request["payload"]?.string.flatMap { SharedBytes(base64: $0) }?.array ?? [])[...]
    switch request["operation"]?.string {
    case "parse":
        return object([
            "canonical": schema.canonicalText, "normalized": schema.normalizedText,
            "fullName": schema.fullName,
            "serialized": schema.text(format: "serialized"),
        ])
    case "compare":
        let policy = request["policy"]?.string.flatMap(CompatibilityPolicy.init) ?? .strict
        let found = schema.incompatibilities(
            reading: try cache.schema(request["writer"]), policy: policy
        ).map {
            object([
                "kind": $0.kind, "path": $0.path, "description": $0.description,
                "example": $0.example,
                "suggestion": $0.suggestion, "severity": "\($0.severity)",
            ])
        }
        return .object([.init(name: "incompatibilities", value: .array(found))])
    case "encode":
        return object([
            "payload": SharedBytes(
                try schema.encode(try JSONValue(parsing: request["value"]?.string ?? ""))
            ).base64
        ])
    case "decode": return object(["value": try schema.decode(payload: payload).text()])
    case "read":
        try schema.checkReadable(payload: payload, writer: try cache.schema(request["writer"]))
        return object([:])
    default: throw SchemaError("unknown operation")
    }
}

var cache = SchemaCache()
while let line = readLine() {
    let response: JSONValue
    do {
        response = try respond(to: try JSONValue(parsing: line), cache: &cache)
    } catch let error as SchemaError {
        response = object(["schemaError": error.description])
    } catch {
        response = object(["payloadError": "\(error)"])
    }
    try StandardStreams.write(SharedBytes(utf8: response.text() + "\n"))
}

internal import Bytes
internal import Cryptography
internal import Model
internal import SchemaFormats
internal import TextFormats

/// The content that a schema ID identifies. Within a context, equal contents have the same ID.
struct SchemaContent: Hashable, Sendable {
    var type: SchemaType
    /// The schema text. Its type is `Identifier`, so that comparisons are byte by byte.
    var text: Identifier
    var references: [SchemaReference]
    var metadata: SchemaMetadata?
    var ruleSet: RuleSet?

    /// Reads the members that request bodies and the values of SCHEMA records share. A missing `schema` member yields
    /// an empty text.
    init(_ json: JSONValue) throws(RegistryError) {
        let typeName = json.field("schemaType").map { $0.string ?? $0.text() } ?? ""
        guard let type = typeName.isEmpty ? .avro : SchemaType(rawValue: typeName) else {
            throw .invalidSchema(
                "Invalid schema type \(typeName.prefix(100)). The types are AVRO, JSON and PROTOBUF."
            )
        }
        guard let text = (json.field("schema") ?? .string("")).scalarText else {
            throw .malformed("schema", expected: "a string")
        }
        guard let references = (json.field("references") ?? .array([])).array else {
            throw .malformed("references", expected: "an array")
        }
        (self.type, self.text) = (type, Identifier(text))
        self.references = try references.map { reference throws(RegistryError) in
            guard let name = reference["name"]?.string, let subject = reference["subject"]?.string,
                let version = reference["version"]?.int32
            else { throw .invalidSchema("Each reference needs a name, a subject and a version.") }
            return SchemaReference(name: name, subject: subject, version: version)
        }
        metadata = try json.field("metadata").map(SchemaMetadata.init)
        ruleSet = try json.field("ruleSet").map(RuleSet.init)
    }

    /// Returns the JSON members that describe this schema in a response or in a record.
    ///
    /// - Parameter omitsAvro: Whether the default type is left out, as it is in the log.
    func json(omitsAvro: Bool = false) -> JSONValue {
        let references = references.map {
            JSONValue(fields: [
                "name": .string($0.name), "subject": .string($0.subject),
                "version": .integer($0.version),
            ])
        }
        return JSONValue(fields: [
            "schemaType": omitsAvro && type == .avro ? nil : .string(type.rawValue),
            "references": .nonEmpty(references), "metadata": metadata?.json,
            "ruleSet": ruleSet?.json,
            "schema": .string(text.text),
        ])
    }

    /// Computes the GUID. Returns nil if OpenSSL's policy forbids MD5.
    func makeGUID() -> UUID? {
        var input = Array(text.utf8)
        for reference in references {
            input += Array(reference.name.utf8) + Array(reference.subject.utf8)
            input += [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: reference.version >> $0) }
        }
        input += (metadata?.digestInput ?? []) + (ruleSet?.digestInput ?? [])
        do {
            let digest = try MD5.hash(SharedBytes(input))
            return UUID(high: digest.integer(at: 0), low: digest.integer(at: 8))
        } catch {
            return nil
        }
    }
}

extension UUID {
    /// The UUID in the text form of RFC 9562, which the REST API uses for GUIDs.
    var guidText: String {
        SchemaIdentifier.uuidText(
            [high, low].flatMap { half in
                (0..<8).map { UInt8(truncatingIfNeeded: half >> (56 - 8 * $0)) }
            })
    }

    init?(guidText: String) {
        let digits = guidText.filter { $0 != "-" }
        guard digits.utf8.count == 32, digits.allSatisfy(\.isHexDigit),
            let high = UInt64(digits.prefix(16), radix: 16),
            let low = UInt64(digits.suffix(16), radix: 16)
        else { return nil }
        self.init(high: high, low: low)
    }
}

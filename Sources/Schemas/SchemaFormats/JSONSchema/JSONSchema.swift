public import TextFormats

/// A JSON schema of draft 4, 6, 7, 2019-09 or 2020-12. A schema without `$schema` is read as draft 7.
///
/// A payload is JSON text in UTF-8.
public struct JSONSchema: ParsedSchema {
    /// The format, which is JSON Schema.
    public static let type = SchemaType.json

    /// The schema as it was written.
    public let document: JSONValue
    /// The schema's references, with which a caller can resolve a `$ref` in `document`.
    public let references: [ResolvedReference]
    private let graph: SchemaGraph

    /// Parses a schema. A `$ref` must point into the schema or into one of `references`. Nothing is ever fetched.
    ///
    /// - Throws: ``SchemaError`` if the text or a reference is invalid, or exceeds a limit.
    public init(parsing text: String, references: [ResolvedReference] = [], isNew: Bool = true)
        throws(SchemaError)
    {
        var compiler = SchemaCompiler(references: references, isStrict: isNew)
        document = try compiler.parseDocument(text)
        self.references = references
        let root = try compiler.addDocument(document, name: "", draft: .draft7)
        graph = try compiler.linkReferences(root: root)
    }

    /// The document as compact JSON, which the registry stores.
    public var canonicalText: String { document.text() }

    /// The canonical text with sorted members.
    public var normalizedText: String { Self.sortingMembers(of: document).text() }

    /// The schema's `title`, if it has a title.
    public var fullName: String? { document["title"]?.string }

    /// Returns nil, because a JSON Schema has no other formats.
    public func text(format: String) -> String? { nil }

    /// Checks that `value` conforms to the schema.
    ///
    /// - Throws: ``PayloadError`` if the schema rejects the value, or if the validation exceeds its step limit.
    public func validate(_ value: JSONValue) throws(PayloadError) {
        var validator = JSONSchemaValidator(graph)
        guard let violation = try validator.validate(value, against: graph.root) else { return }
        let path = violation.reversedPath.reversed().map {
            "/" + JSONPointer.escape(String($0.prefix(80)))
        }.joined()
        let location = graph.nodes[violation.node].keywords.location
        throw PayloadError(
            "The value\(path.isEmpty ? "" : " at \(path)") \(violation.problem) (schema \(location))."
        )
    }

    /// Returns the differences that prevent this schema from accepting the documents that `writer` accepts, and
    /// warnings.
    public func incompatibilities(reading writer: Self, policy: CompatibilityPolicy)
        -> [Incompatibility]
    {
        let schemas = ComparedSchemas(writer: writer.graph, reader: graph)
        var comparison = SchemaComparison(schemas, policy: policy)
        let found: FacetDifferences
        do {
            found = try comparison.compare(
                schemas.facet(writer.graph.root, .writer), schemas.facet(graph.root, .reader))
        } catch {
            let tooComplex = Incompatibility(
                kind: "COMPARISON_LIMIT_EXCEEDED", path: "#/",
                description: "The schemas are too complex to compare. \(error)",
                suggestion:
                    "Simplify the unions and patterns, or set the subject's compatibility level to NONE."
            )
            return [tooComplex]
        }
        var search = ExampleRecordSearch(schemas)
        return (found.isCompatible ? found.warnings : found.errors).compactMap { difference in
            let example = search.example(for: difference)
            guard difference.severity == .error || example != nil else { return nil }
            let facet =
                difference.reader.node == SchemaGraph.anything
                ? difference.writer : difference.reader
            let path =
                schemas[facet].keywords.location + (difference.keyword.map { "/" + $0 } ?? "")
            return Incompatibility(
                kind: difference.kind, path: path == "#" ? "#/" : path,
                description: "\(difference.subject) \(difference.problem).",
                example: example?.text(), suggestion: difference.fix, severity: difference.severity)
        }
    }

    /// Parses a payload. Like Confluent's deserializer with its default settings, it does not validate the value.
    ///
    /// - Throws: ``PayloadError`` if the payload is not JSON in UTF-8.
    public func decode(payload: ArraySlice<UInt8>) throws(PayloadError) -> JSONValue {
        guard let text = String(validating: payload, as: UTF8.self) else {
            throw PayloadError("The payload is not valid UTF-8.")
        }
        do {
            return try JSONValue(parsing: text)
        } catch {
            throw PayloadError("The payload is \(error).")
        }
    }

    /// Validates `value` and returns its text.
    ///
    /// - Throws: ``PayloadError`` if the schema rejects the value, or if the validation exceeds its step limit.
    public func encode(_ value: JSONValue) throws(PayloadError) -> [UInt8] {
        try validate(value)
        return Array(value.text().utf8)
    }

    /// Validates a payload against this schema. The writer's schema has no influence on the result.
    ///
    /// - Throws: ``PayloadError`` if the payload is not JSON, or if the schema rejects the payload.
    public func checkReadable(payload: ArraySlice<UInt8>, writer: Self) throws(PayloadError) {
        try validate(try decode(payload: payload))
    }

    private static func sortingMembers(of json: JSONValue) -> JSONValue {
        if let elements = json.array { return .array(elements.map(sortingMembers)) }
        guard let members = json.members else { return json }
        return .object(
            members.sortedByName.map { .init(name: $0.name, value: sortingMembers(of: $0.value)) })
    }
}

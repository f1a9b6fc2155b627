internal import Bytes
internal import Model
internal import Patterns
internal import TextFormats

/// A compiler that builds a `SchemaGraph` from JSON documents. It compiles the subschemas first, and then resolves the
/// references that validation can reach.
struct SchemaCompiler {
    /// The maximum size in bytes of a schema together with the references that it uses.
    static let sizeMax = 4 << 20
    static let nodesMax = 50_000
    /// The maximum length in bytes of an address or of the pointer to a subschema.
    static let locationLengthMax = 2_048
    /// The maximum number of steps for compiling patterns and for following JSON pointers.
    static let workMax = 20_000_000

    /// A document, or a subschema with an `$id`.
    struct SchemaResource {
        let uri: String
        let json: JSONValue
        let location: String
        var draft: JSONSchemaDraft
        /// False if the meta-schema omits the validation vocabulary.
        var validates = true
        var anchors: [String: NodeID] = [:]
        var dynamicAnchors: [String: NodeID] = [:]
    }

    /// Whether a keyword with an invalid value is an error. If false, such a keyword is ignored.
    let isStrict: Bool
    var nodes = [SubschemaKeywords()]
    var resources: [SchemaResource] = []
    var resourcesByURI: [String: Int] = [:]
    var nodesByLocation: [Identifier: NodeID] = [:]
    /// The texts of the references that have not been compiled, by name.
    var documents: [String: String]
    var hasUnevaluatedKeywords = false
    /// The total size in bytes of the JSON pointer targets that were compiled. Overlapping targets each count in full.
    var pointerTargetsSize = 0
    private(set) var work = 0
    private var size = 0
    /// The limit on the cost of hashing non-ASCII URIs. Every use of a URI or an anchor counts against the limit,
    /// because a base URI is hashed again for each reference. The JSON parser's own limit is not sufficient, because it
    /// cannot see percent-encoded combining marks.
    private var normalization = UnicodeNormalizationBudget()
    private var patterns: [Identifier: SchemaPattern] = [:]

    init(references: [ResolvedReference], isStrict: Bool) {
        documents = Dictionary(references.map { (URIReference.split($0.name).address, $0.text) }) {
            _, last in last
        }
        self.isStrict = isStrict
    }

    mutating func parseDocument(_ text: String) throws(SchemaError) -> JSONValue {
        size += text.utf8.count
        guard size <= Self.sizeMax else {
            throw SchemaError("the schema and its references are larger than \(Self.sizeMax) bytes")
        }
        do {
            return try JSONValue(parsing: text, options: .init(depthMax: 128))
        } catch {
            throw SchemaError(
                "line \(error.line), column \(error.column): not JSON: \(error.reason)")
        }
    }

    mutating func consumeStepBudget(_ steps: Int) throws(SchemaError) {
        work += steps
        if SchemaCancellation.isCancelled {
            // Mark the work limit as exceeded. Otherwise the compiler would ignore this error, as it ignores other
            // errors in the keywords of a stored schema.
            work = Self.workMax + 1
            throw SchemaError(SchemaCancellation.message)
        }
        guard work <= Self.workMax else {
            throw SchemaError("the schema has too many patterns or references")
        }
    }

    /// Compiles a document. The document uses `draft` unless it has a `$schema` keyword.
    mutating func addDocument(_ json: JSONValue, name: String, draft: JSONSchemaDraft)
        throws(SchemaError)
        -> NodeID
    {
        var resource = SchemaResource(
            uri: URIReference.resolve(name, against: ""), json: json, location: name + "#",
            draft: draft)
        try applyMetaSchema(to: &resource)
        resources.append(resource)
        for uri in [name, resource.uri] {
            resourcesByURI[uri] = resourcesByURI[uri] ?? resources.count - 1
        }
        return try compileSubschema(json, at: resource.location, resource: resources.count - 1)
    }

    private mutating func applyMetaSchema(to resource: inout SchemaResource) throws(SchemaError) {
        guard let uri = resource.json["$schema"]?.string else { return }
        resource.draft = JSONSchemaDraft(uri: uri) ?? resource.draft
        guard let text = documents[uri] else { return }
        let metaSchema = try parseDocument(text)
        resource.draft =
            metaSchema["$schema"]?.string.flatMap(JSONSchemaDraft.init) ?? resource.draft
        resource.validates =
            metaSchema["$vocabulary"]?.members?.contains { $0.name.hasSuffix("/validation") }
            != false
    }

    mutating func compileSubschema(_ json: JSONValue, at location: String, resource: Int)
        throws(SchemaError)
        -> NodeID
    {
        guard nodes.count < Self.nodesMax else {
            throw SchemaError("the schema has more than \(Self.nodesMax) subschemas")
        }
        guard location.utf8.count <= Self.locationLengthMax else {
            throw SchemaError(
                "the path to a subschema is longer than \(Self.locationLengthMax) bytes")
        }
        guard json.bool != nil || json.members != nil else {
            throw SchemaError("\(location): a schema must be an object or a boolean")
        }
        try consumeStepBudget(1)
        let id = nodes.count
        nodes.append(SubschemaKeywords())
        nodesByLocation[Identifier(location)] = id
        let source = SchemaKeywordReader(json, location: location)
        let resource = try registerIDAndAnchors(id, source, json: json, enclosing: resource)
        var keywords = SubschemaKeywords(
            location: location, resource: resource, draft: resources[resource].draft)
        keywords.rejectsEverything = json.bool == false
        try readKeywords(source, into: &keywords)
        nodes[id] = keywords
        return id
    }

    /// Registers the `$id` and the anchors of a subschema, and returns its resource.
    private mutating func registerIDAndAnchors(
        _ node: NodeID, _ source: SchemaKeywordReader, json: JSONValue, enclosing: Int
    ) throws(SchemaError) -> Int {
        // Copy only four fields of the enclosing resource. Holding the whole resource would trigger a copy-on-write of
        // its anchors whenever an anchor is added.
        let parent = (
            uri: resources[enclosing].uri, location: resources[enclosing].location,
            draft: resources[enclosing].draft, validates: resources[enclosing].validates
        )
        var index = enclosing
        // Up to draft 7, the keywords next to a `$ref` are ignored.
        let isHidden = parent.draft <= .draft7 && source["$ref"] != nil
        if !isHidden, let id = source[parent.draft == .draft4 ? "id" : "$id"]?.string {
            let (address, anchor) = URIReference.split(id)
            try checkSchemaURIWithinLimits(anchor)
            if !address.isEmpty {
                let uri = try resolveSchemaURI(address, in: enclosing)
                var resource = SchemaResource(
                    uri: uri, json: json, location: source.location, draft: parent.draft)
                resource.validates = parent.validates
                try applyMetaSchema(to: &resource)
                index = resources.count
                resources.append(resource)
                // A document's `$id` becomes its base address, and the document's name then refers to the same
                // resource.
                let isDocument = source.location == parent.location
                if isDocument { resourcesByURI[parent.uri] = index }
                if isDocument || resourcesByURI[uri] == nil { resourcesByURI[uri] = index }
            }
            if !anchor.isEmpty { resources[index].anchors[anchor] = node }
        }
        guard resources[index].draft >= .draft2019 else { return index }
        if let anchor = source["$anchor"]?.string { resources[index].anchors[anchor] = node }
        if let anchor = source["$dynamicAnchor"]?.string {
            try checkSchemaURIWithinLimits(anchor)
            resources[index].anchors[anchor] = node
            resources[index].dynamicAnchors[anchor] = node
        }
        if source["$recursiveAnchor"]?.bool == true, source.location == resources[index].location {
            resources[index].dynamicAnchors[""] = node
        }
        return index
    }

    mutating func resolveSchemaURI(_ address: String, in resource: Int) throws(SchemaError)
        -> String
    {
        let uri = URIReference.resolve(address, against: resources[resource].uri)
        try checkSchemaURIWithinLimits(uri)
        return uri
    }

    /// Throws if an address, a pointer or an anchor would be too expensive to hash and to compare.
    mutating func checkSchemaURIWithinLimits(_ text: String) throws(SchemaError) {
        guard text.utf8.count <= Self.locationLengthMax else {
            throw SchemaError(
                "an address in `$id` or `$ref` is longer than \(Self.locationLengthMax) bytes")
        }
        try consumeStepBudget(text.utf8.count)
        guard normalization.charge(text) else {
            throw SchemaError(
                "the addresses in `$id` and `$ref` have too many combining marks or other non-ASCII characters"
            )
        }
    }

    mutating func compilePattern(_ text: String, at location: String) throws(SchemaError)
        -> SchemaPattern
    {
        if let pattern = patterns[Identifier(text)] { return pattern }
        // The charge is high because a short pattern such as `\p{L}` expands to hundreds of character ranges.
        try consumeStepBudget(4_000 + 20 * min(text.utf8.count, SearchPattern.lengthMax))
        let pattern: SchemaPattern
        do {
            pattern = SchemaPattern(text: text, compiled: try SearchPattern(text))
        } catch {
            // Charge for a failed pattern too, because it may have failed only after reaching the memory limit.
            try consumeStepBudget(40_000)
            throw SchemaError(
                "\(location): \"\(text.prefix(80))\" is not a valid regular expression: \(error)")
        }
        try consumeStepBudget(
            min(pattern.compiled.size * 20, 200_000) + (pattern.compiled.isLarge ? 40_000 : 0))
        patterns[Identifier(text)] = pattern
        return pattern
    }
}

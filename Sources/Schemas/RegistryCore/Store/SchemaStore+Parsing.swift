internal import Model
internal import SchemaFormats
internal import Synchronization

extension SchemaStore {
    /// Parses a schema with all its direct and indirect references.
    ///
    /// - Parameter isNew: True for a schema that is being registered. Such a schema must not refer to soft-deleted
    ///   versions.
    func parse(_ content: SchemaContent, in context: Identifier, isNew: Bool) throws(RegistryError)
        -> AnySchema
    {
        var resolver = ReferenceResolver(store: self, includesDeleted: !isNew)
        try resolver.resolve(content.references, in: context)
        do {
            return try AnySchema(
                content.type, parsing: content.text.text, references: resolver.resolved,
                isNew: isNew)
        } catch {
            throw .invalidSchema(error.description)
        }
    }

    /// Returns the text with which look-ups compare a schema. If parsing fails, the stored text is returned.
    func comparisonText(of version: StoredVersion, isNormalized: Bool) -> Identifier {
        let schema = version.schema
        if let known = schema.comparisonTexts.withLock({ $0[isNormalized] }) { return known }
        var text = schema.content.text
        do {
            let parsed = try parse(schema.content, in: version.place.subject.context, isNew: false)
            let printed = Identifier(parsed.comparisonText(isNormalized: isNormalized))
            // If both texts are equal, keep the stored text, so that the cache does not hold a second copy.
            if printed != text { text = printed }
        } catch {
            return text
        }
        // Do not cache the text if the operation was cancelled, because the text may be incomplete.
        guard !SchemaCancellation.isCancelled else { return schema.content.text }
        schema.comparisonTexts.withLock { $0[isNormalized] = text }
        return text
    }
}

/// A depth-first traversal of references. Each name is resolved once, to the first version that is found for it.
private struct ReferenceResolver {
    private static let depthMax = 100
    private static let countMax = 1_000
    /// The maximum number of references to visit. A reference counts even if its name has already been resolved.
    private static let linksMax = 50_000
    private static let bytesMax = 16 << 20

    let store: SchemaStore
    let includesDeleted: Bool
    /// The resolved references. Each reference comes after the references that it depends on.
    private(set) var resolved: [ResolvedReference] = []
    private var names: Set<String> = []
    private var path: [SubjectVersion] = []
    private var bytes = 0
    private var links = 0

    init(store: SchemaStore, includesDeleted: Bool) {
        (self.store, self.includesDeleted) = (store, includesDeleted)
    }

    mutating func resolve(_ references: [SchemaReference], in context: Identifier)
        throws(RegistryError)
    {
        links += references.count
        guard links <= Self.linksMax else {
            throw .invalidSchema(
                "The schema and its dependencies have more than \(Self.linksMax) references in total."
            )
        }
        for reference in references {
            let target = SubjectVersion(reference, in: context)
            guard
                let found = store.version(
                    target.version, of: target.subject,
                    includingDeleted: includesDeleted || !path.isEmpty)
            else {
                throw .invalidSchema(
                    "No schema reference found for subject \"\(target.subject)\" and version "
                        + "\(target.version). Register that version first.")
            }
            guard !path.contains(found.place) else {
                throw .invalidSchema(
                    "The references of subject \"\(target.subject)\" form a cycle.")
            }
            guard names.insert(reference.name).inserted else { continue }
            let content = found.schema.content
            bytes += content.text.utf8.count
            guard path.count < Self.depthMax, names.count <= Self.countMax, bytes <= Self.bytesMax
            else {
                throw .invalidSchema(
                    "The schema's references exceed a limit: \(Self.countMax) schemas, \(Self.depthMax) levels "
                        + "or \(Self.bytesMax >> 20) MiB.")
            }
            path.append(found.place)
            try resolve(content.references, in: target.subject.context)
            path.removeLast()
            resolved.append(ResolvedReference(name: reference.name, text: content.text.text))
        }
    }
}

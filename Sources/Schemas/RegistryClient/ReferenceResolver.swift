internal import SchemaFormats

/// A resolver that fetches the direct and indirect references of a schema, in dependency order.
struct ReferenceResolver {
    private static let referencesMax = 1_000
    private static let depthMax = 100
    private static let bytesMax = 32 << 20

    typealias Fetch = (_ subject: String, _ version: Int32) throws(RegistryClientError) ->
        SchemaDefinition

    private let fetch: Fetch
    /// The resolved references. Each reference comes after the references that it depends on.
    private(set) var resolved: [ResolvedReference] = []
    private var bytes = 0
    /// The reference names that are resolved or being resolved. Skipping a repeated name also breaks reference cycles.
    private var names: Set<String> = []

    init(fetch: @escaping Fetch) { self.fetch = fetch }

    mutating func resolve(
        _ references: [SchemaReference], of parent: String?, depth: Int = 0
    ) throws(RegistryClientError) {
        for reference in references where names.insert(reference.name).inserted {
            guard names.count <= Self.referencesMax, depth < Self.depthMax, bytes <= Self.bytesMax
            else {
                throw RegistryClientError(
                    .invalidSchema,
                    "The references of the schema exceed a limit: \(Self.referencesMax) schemas, "
                        + "\(Self.depthMax) levels or \(Self.bytesMax) bytes.")
            }
            let subject = Self.qualifySubject(reference.subject, as: parent)
            let definition: SchemaDefinition
            do {
                definition = try fetch(subject, reference.version)
            } catch {
                throw RegistryClientError(
                    error.kind, "The reference \(reference.name) could not be resolved. \(error)")
            }
            bytes += definition.text.utf8.count
            try resolve(definition.references, of: subject, depth: depth + 1)
            resolved.append(ResolvedReference(name: reference.name, text: definition.text))
        }
    }

    /// Qualifies a subject that has no context with the context of `parent`, such as `:.staging:`.
    private static func qualifySubject(_ subject: String, as parent: String?) -> String {
        guard !subject.hasPrefix(":."), let parent, parent.hasPrefix(":.") else { return subject }
        return ":\(parent.dropFirst().prefix { $0 != ":" }):\(subject)"
    }
}

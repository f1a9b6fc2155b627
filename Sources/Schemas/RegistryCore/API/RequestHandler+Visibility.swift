internal import Model

/// The checks that keep a client from learning about subjects that it may not describe
/// (docs/design/schema-registry.md).
extension RequestHandler {
    /// Throws unless the client may describe all subjects that a schema refers to, directly or indirectly.
    ///
    /// Every response that depends on the parsed schema needs this check, because the parsed schema includes the
    /// referenced schemas. The search stops at the first denied subject, so the error reveals only a name that the
    /// client can already read.
    func authorizeReferences(of content: SchemaContent, in context: Identifier)
        throws(RegistryError)
    {
        guard checksPermissions else { return }
        var visited: Set<SubjectVersion> = []
        var level = content.references.map { SubjectVersion($0, in: context) }
        while !level.isEmpty {
            try checkCancellation()
            // Check all subjects at this depth before throwing, so that the service loads their ACLs in one request.
            if let denied = level.filter({ !isAllowed(.describe, on: $0.subject) }).first {
                try authorize(.describe, on: denied.subject)
            }
            level = level.filter { visited.insert($0).inserted }.flatMap { place in
                // For a reference to `latest`, check the latest version both with and without soft-deleted versions.
                [true, false].prefix(place.version == SchemaStore.latest ? 2 : 1).flatMap {
                    store.version(place.version, of: place.subject, includingDeleted: $0)?
                        .referencedVersions ?? []
                }
            }
        }
    }

    /// Returns the contexts among `candidates` that the client is allowed to see.
    ///
    /// A context is visible if the client may describe the schemas topic or a subject of the context. The default
    /// context and the global context are always visible.
    func visibleContexts(among candidates: Set<Identifier>) -> Set<Identifier> {
        var visible = candidates.intersection([Subject.defaultContext, Subject.globalContext])
        guard visible != candidates, !isAllowed(.describe, on: .root) else { return candidates }
        for (subject, _) in store.subjects.entries
        where candidates.contains(subject.context) && !visible.contains(subject.context)
            && isAllowed(.describe, on: subject)
        {
            visible.insert(subject.context)
        }
        return visible
    }
}

internal import HTTP
internal import Model
internal import SchemaFormats
internal import TextFormats

// MARK: - Schemas by ID and GUID

extension RequestHandler {
    func schemaByID() throws(RegistryError) -> Reply {
        let found = try registration()
        let highest = request.flag("fetchMaxId") ? store.highestIDs[found.context] : nil
        return Reply(
            try json(of: found.schema, in: found.context).adding([
                "maxId": highest.map(JSONValue.integer)
            ]))
    }

    func schemaTextByID() throws(RegistryError) -> Reply {
        let found = try registration()
        return Reply(text: try formatted(found.schema, in: found.context).text.text)
    }

    func subjectsByID() throws(RegistryError) -> Reply {
        let subjects = Set(try visibleVersionsByID().map(\.place.subject))
        return try page(subjects.sorted()) { .string($0.description) }
    }

    func versionsByID() throws(RegistryError) -> Reply {
        try page(visibleVersionsByID()) {
            JSONValue(fields: [
                "subject": .string($0.place.subject.description), "version": .integer($0.version),
            ])
        }
    }

    func schemaByGUID() throws(RegistryError) -> Reply {
        let found = try registrationsByGUID()[0]
        return Reply(try json(of: found.schema, in: found.context))
    }

    func idsByGUID() throws(RegistryError) -> Reply {
        try page(registrationsByGUID()) {
            JSONValue(fields: ["context": .string($0.context.text), "id": .integer($0.schema.id)])
        }
    }

    /// Returns the schema with the ID in the path. The query parameter `subject` selects the context. Serializers send
    /// unqualified subjects, so for an unqualified subject this method also searches the other contexts.
    private func registration() throws(RegistryError) -> SchemaStore.Registration {
        guard let id = Int32(request.parameters[0]) else {
            throw RegistryError(.notFound, "HTTP 404 Not Found")
        }
        let hint = resolvingAlias(Subject(request.parameter("subject") ?? "", in: context))
        var found = store.registration(of: id, in: hint.context)
        if hint.context == Subject.defaultContext, !hint.name.isEmpty,
            found?.versions[hint.name] == nil
        {
            let others = store.registrations[id]?.filter {
                $0.versions[hint.name] != nil
                    && isAllowed(.describe, on: Subject(context: $0.context, name: hint.name))
            }
            found = others?.min { $0.context < $1.context } ?? found
        }
        guard let found else { throw RegistryError(.schemaNotFound, "Schema \(id) not found") }
        guard isVisible(found) else { throw invisibleSchema }
        return found
    }

    /// Returns the schemas with the GUID in the path, ordered by context. Throws if the client can see no such schema.
    private func registrationsByGUID() throws(RegistryError) -> [SchemaStore.Registration] {
        let guid = UUID(guidText: request.parameters[0])
        let ids = Set(guid.flatMap { store.idsByGUID[$0] } ?? [])
        let found = ids.flatMap { store.registrations[$0] ?? [] }.filter { $0.schema.guid == guid }
        // A GUID is derived from the schema's content. A hidden schema therefore gets the same error as an unknown
        // schema, or else a client could confirm a guess about its content.
        let visible = found.filter(isVisible)
        guard !visible.isEmpty else { throw RegistryError(.schemaNotFound, "Schema not found") }
        return visible.sorted { ($0.context, $0.schema.id) < ($1.context, $1.schema.id) }
    }

    private func isVisible(_ registration: SchemaStore.Registration) -> Bool {
        registration.versions.keys.contains {
            isAllowed(.describe, on: Subject(context: registration.context, name: $0))
        }
    }

    private var invisibleSchema: RegistryError {
        RegistryError(
            .forbidden,
            "User is denied access to this schema. It needs an ACL that allows Describe on the "
                + "topic of a subject that has the schema.")
    }

    private func visibleVersionsByID() throws(RegistryError) -> [StoredVersion] {
        store.versions(of: try registration()).filter {
            selects(isDeleted: $0.isDeleted) && isAllowed(.describe, on: $0.place.subject)
        }
    }
}

// MARK: - Subjects and versions

extension RequestHandler {
    func listSubjects() throws(RegistryError) -> Reply {
        let names = subjectsWithPrefix { versions in
            selects(isDeleted: versions.allSatisfy(\.isDeleted))
        }
        return try page(names) { .string($0.description) }
    }

    func listSchemas() throws(RegistryError) -> Reply {
        let isLatestOnly = request.flag("latestOnly")
        let versions = subjectsWithPrefix { _ in true }.flatMap { subject in
            store.versions(in: subject).filter { selects(isDeleted: $0.isDeleted) }.suffix(
                isLatestOnly ? 1 : .max)
        }
        let limit = min(requestedLimit ?? settings.searchLimitDefault, settings.searchLimitMax)
        return try page(versions, limit: limit, json(of:))
    }

    func listVersions() throws(RegistryError) -> Reply {
        let subject = try subject(for: .describe)
        let all = store.subjects[subject] ?? []
        let includesDeleted = request.flag("deleted") || request.flag("deletedOnly")
        guard all.contains(where: { includesDeleted || !$0.isDeleted }) else {
            throw .subjectNotFound(subject)
        }
        return try page(all.filter { selects(isDeleted: $0.isDeleted) }) { .integer($0.version) }
    }

    func getVersion() throws(RegistryError) -> Reply {
        Reply(try json(of: storedVersion(includingDeleted: request.flag("deleted"))))
    }

    func getVersionText() throws(RegistryError) -> Reply {
        let found = try storedVersion(includingDeleted: request.flag("deleted"))
        return Reply(text: try formatted(found.schema, in: found.place.subject.context).text.text)
    }

    func listReferrers() throws(RegistryError) -> Reply {
        let referrers = store.liveReferrers(of: try storedVersion(includingDeleted: true).place)
            .filter { isAllowed(.describe, on: $0.place.subject) }
        return try page(Set(referrers.map(\.schema.id)).sorted()) { .integer($0) }
    }

    func latestWithMetadata() throws(RegistryError) -> Reply {
        let subject = try subject(for: .describe)
        let wanted = Array(zip(request.http.parameters("key"), request.http.parameters("value")))
        let versions = (store.subjects[subject] ?? []).filter { selects(isDeleted: $0.isDeleted) }
        guard !versions.isEmpty else { throw .subjectNotFound(subject) }
        let found = versions.last { version in
            version.schema.content.metadata.map { metadata in
                wanted.allSatisfy { metadata.properties[$0] == $1 }
            } == true
        }
        guard let found else { throw RegistryError(.schemaNotFound, "Schema not found") }
        return Reply(try json(of: found))
    }

    func listContexts() throws(RegistryError) -> Reply {
        let prefix = Identifier(request.parameter("contextPrefix") ?? "")
        let contexts = visibleContexts(among: store.contexts.filter { $0.hasPrefix(prefix) })
        return try page(contexts.sorted()) { .string($0.text) }
    }

    /// Returns the visible subjects that `subjectPrefix` selects, in order. The prefix `:*:` selects all contexts.
    private func subjectsWithPrefix(where isIncluded: ([StoredVersion]) -> Bool) -> [Subject] {
        let text = request.parameter("subjectPrefix") ?? ":*:"
        let isWildcard = text.utf8.starts(with: ":*:".utf8)
        let prefix = Subject(
            isWildcard ? String(decoding: text.utf8.dropFirst(3), as: UTF8.self) : text, in: context
        )
        let hasAnyContext = isWildcard && request.context == nil
        return store.subjects.entries.compactMap { subject, versions in
            let isMatch =
                (hasAnyContext || subject.context == prefix.context)
                && subject.name.hasPrefix(prefix.name)
            return isMatch && isIncluded(versions) && isAllowed(.describe, on: subject)
                ? subject : nil
        }.sorted()
    }

    /// Returns the subject version that the request path specifies.
    private func storedVersion(includingDeleted: Bool) throws(RegistryError) -> StoredVersion {
        let (subject, number) = (try subject(for: .describe), try versionNumber())
        if let found = store.version(number, of: subject, includingDeleted: includingDeleted) {
            return found
        }
        let latest = store.version(
            SchemaStore.latest, of: subject, includingDeleted: includingDeleted)
        throw latest == nil ? .subjectNotFound(subject) : .versionNotFound(number)
    }
}

// MARK: - Representations

extension RequestHandler {
    func json(of version: StoredVersion) throws(RegistryError) -> JSONValue {
        let subject = version.place.subject
        return JSONValue(fields: [
            "subject": .string(subject.description), "version": .integer(version.version),
            "id": .integer(version.schema.id),
        ])
        .merging(try json(of: version.schema, in: subject.context))
        .adding(["deleted": version.isDeleted ? .bool(true) : nil])
    }

    func json(of schema: StoredSchema, in context: Identifier) throws(RegistryError) -> JSONValue {
        JSONValue(fields: ["guid": schema.guid.map { .string($0.guidText) }])
            .merging(try formatted(schema, in: context).json())
    }

    /// Returns a schema in the requested `format`. A format that the schema type does not support is ignored.
    private func formatted(_ schema: StoredSchema, in context: Identifier) throws(RegistryError)
        -> SchemaContent
    {
        // `/schemas` ignores the format, because each listed schema could expand to the size of all its references.
        let isList = request.parameters.isEmpty
        guard !isList, let format = request.parameter("format"), !format.isEmpty else {
            return schema.content
        }
        var content = schema.content
        try authorizeReferences(of: content, in: context)
        let parsed = try store.parse(content, in: context, isNew: false)
        content.text =
            parsed.text(format: format.lowercased()).map { Identifier($0) } ?? content.text
        return content
    }
}

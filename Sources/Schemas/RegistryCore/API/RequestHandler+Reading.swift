internal import HTTP
internal import Model
internal import SchemaFormats
internal import TextFormats

// MARK: - Schemas by ID and GUID

extension RequestHandler {
    func getSchemaByID() throws(RegistryError) -> EndpointReply {
        let found = try requestedRegistration()
        let highest = request.isParameterTrue("fetchMaxId") ? store.highestIDs[found.context] : nil
        return EndpointReply(
            try responseJSON(of: found.schema, in: found.context).adding([
                "maxId": highest.map(JSONValue.integer)
            ]))
    }

    func getSchemaTextByID() throws(RegistryError) -> EndpointReply {
        let found = try requestedRegistration()
        return EndpointReply(
            text: try contentInRequestedFormat(found.schema, in: found.context).text.text)
    }

    func getSubjectsByID() throws(RegistryError) -> EndpointReply {
        let subjects = Set(try visibleVersionsWithRequestedID().map(\.place.subject))
        return try pagedReply(subjects.sorted()) { .string($0.description) }
    }

    func getVersionsByID() throws(RegistryError) -> EndpointReply {
        try pagedReply(visibleVersionsWithRequestedID()) {
            JSONValue(fields: [
                "subject": .string($0.place.subject.description), "version": .integer($0.version),
            ])
        }
    }

    func getSchemaByGUID() throws(RegistryError) -> EndpointReply {
        let found = try registrationsWithRequestedGUID()[0]
        return EndpointReply(try responseJSON(of: found.schema, in: found.context))
    }

    func getIDsByGUID() throws(RegistryError) -> EndpointReply {
        try pagedReply(registrationsWithRequestedGUID()) {
            JSONValue(fields: ["context": .string($0.context.text), "id": .integer($0.schema.id)])
        }
    }

    /// Returns the schema with the ID in the path. The query parameter `subject` selects the context. Serializers send
    /// unqualified subjects, so for an unqualified subject this method also searches the other contexts.
    private func requestedRegistration() throws(RegistryError) -> SchemaStore.Registration {
        guard let id = Int32(request.parameters[0]) else {
            throw RegistryError(.notFound, "HTTP 404 Not Found")
        }
        let hint = resolvingAlias(Subject(request.queryParameter("subject") ?? "", in: context))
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
    private func registrationsWithRequestedGUID() throws(RegistryError) -> [SchemaStore
        .Registration]
    {
        let guid = UUID(guidText: request.parameters[0])
        let ids = Set(guid.flatMap { store.idsByGUID[$0] } ?? [])
        let found = ids.flatMap { store.registrations[$0] ?? [] }.filter { $0.schema.guid == guid }
        // Return the same error for an unauthorized schema as for an unknown schema. A GUID is a hash of the schema, so
        // a different error would let a client confirm a guess about the schema's content.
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
            "User is denied access to this schema. Grant the user the Describe permission on a "
                + "topic that uses the schema.")
    }

    private func visibleVersionsWithRequestedID() throws(RegistryError) -> [StoredVersion] {
        store.versions(of: try requestedRegistration()).filter {
            matchesDeletedFilter(isDeleted: $0.isDeleted)
                && isAllowed(.describe, on: $0.place.subject)
        }
    }
}

// MARK: - Subjects and versions

extension RequestHandler {
    func listSubjects() throws(RegistryError) -> EndpointReply {
        let names = subjectsWithPrefix { versions in
            matchesDeletedFilter(isDeleted: versions.allSatisfy(\.isDeleted))
        }
        return try pagedReply(names) { .string($0.description) }
    }

    func listSchemas() throws(RegistryError) -> EndpointReply {
        let isLatestOnly = request.isParameterTrue("latestOnly")
        let versions = subjectsWithPrefix { _ in true }.flatMap { subject in
            store.versions(in: subject).filter { matchesDeletedFilter(isDeleted: $0.isDeleted) }
                .suffix(
                    isLatestOnly ? 1 : .max)
        }
        let limit = min(requestedLimit ?? settings.searchLimitDefault, settings.searchLimitMax)
        return try pagedReply(versions, limit: limit, responseJSON(of:))
    }

    func listVersions() throws(RegistryError) -> EndpointReply {
        let subject = try authorizedSubject(for: .describe)
        let all = store.subjects[subject] ?? []
        let includesDeleted =
            request.isParameterTrue("deleted") || request.isParameterTrue("deletedOnly")
        guard all.contains(where: { includesDeleted || !$0.isDeleted }) else {
            throw .subjectNotFound(subject)
        }
        return try pagedReply(all.filter { matchesDeletedFilter(isDeleted: $0.isDeleted) }) {
            .integer($0.version)
        }
    }

    func getVersion() throws(RegistryError) -> EndpointReply {
        EndpointReply(
            try responseJSON(
                of: requestedStoredVersion(includingDeleted: request.isParameterTrue("deleted"))))
    }

    func getVersionText() throws(RegistryError) -> EndpointReply {
        let found = try requestedStoredVersion(includingDeleted: request.isParameterTrue("deleted"))
        return EndpointReply(
            text: try contentInRequestedFormat(found.schema, in: found.place.subject.context).text
                .text)
    }

    func listReferrers() throws(RegistryError) -> EndpointReply {
        let referrers = store.liveReferrers(
            of: try requestedStoredVersion(includingDeleted: true).place
        )
        .filter { isAllowed(.describe, on: $0.place.subject) }
        return try pagedReply(Set(referrers.map(\.schema.id)).sorted()) { .integer($0) }
    }

    func getLatestWithMetadata() throws(RegistryError) -> EndpointReply {
        let subject = try authorizedSubject(for: .describe)
        let wanted = Array(zip(request.http.parameters("key"), request.http.parameters("value")))
        let versions = (store.subjects[subject] ?? []).filter {
            matchesDeletedFilter(isDeleted: $0.isDeleted)
        }
        guard !versions.isEmpty else { throw .subjectNotFound(subject) }
        let found = versions.last { version in
            version.schema.content.metadata.map { metadata in
                wanted.allSatisfy { metadata.properties[$0] == $1 }
            } == true
        }
        guard let found else { throw RegistryError(.schemaNotFound, "Schema not found") }
        return EndpointReply(try responseJSON(of: found))
    }

    func listContexts() throws(RegistryError) -> EndpointReply {
        let prefix = Identifier(request.queryParameter("contextPrefix") ?? "")
        let contexts = visibleContexts(among: store.contexts.filter { $0.hasPrefix(prefix) })
        return try pagedReply(contexts.sorted()) { .string($0.text) }
    }

    /// Returns the visible subjects that `subjectPrefix` selects, in order. The prefix `:*:` selects all contexts.
    private func subjectsWithPrefix(where isIncluded: ([StoredVersion]) -> Bool) -> [Subject] {
        let text = request.queryParameter("subjectPrefix") ?? ":*:"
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

    private func requestedStoredVersion(includingDeleted: Bool) throws(RegistryError)
        -> StoredVersion
    {
        let (subject, number) = (try authorizedSubject(for: .describe), try requestedVersion())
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
    func responseJSON(of version: StoredVersion) throws(RegistryError) -> JSONValue {
        let subject = version.place.subject
        return JSONValue(fields: [
            "subject": .string(subject.description), "version": .integer(version.version),
            "id": .integer(version.schema.id),
        ])
        .merging(try responseJSON(of: version.schema, in: subject.context))
        .adding(["deleted": version.isDeleted ? .bool(true) : nil])
    }

    func responseJSON(of schema: StoredSchema, in context: Identifier) throws(RegistryError)
        -> JSONValue
    {
        JSONValue(fields: ["guid": schema.guid.map { .string($0.guidText) }])
            .merging(try contentInRequestedFormat(schema, in: context).json())
    }

    /// Returns a schema in the requested `format`. A format that the schema type does not support is ignored.
    private func contentInRequestedFormat(_ schema: StoredSchema, in context: Identifier)
        throws(RegistryError)
        -> SchemaContent
    {
        // `GET /schemas` ignores `format`, because inlining the references of every schema could make the list huge.
        let isList = request.parameters.isEmpty
        guard !isList, let format = request.queryParameter("format"), !format.isEmpty else {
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

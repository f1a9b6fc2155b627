internal import Model
internal import TextFormats

extension RequestHandler {
    func deleteSubject() throws(RegistryError) -> EndpointReply {
        let subject = try authorizedSubject(for: .delete)
        guard let all = store.subjects[subject], let last = all.last else {
            throw .subjectNotFound(subject)
        }
        let live = store.liveVersions(of: subject)
        try checkScopeIsWritable(subject)
        guard !request.isParameterTrue("permanent") else {
            guard live.isEmpty else {
                throw RegistryError(
                    .subjectNotSoftDeleted,
                    "Subject '\(subject)' was not deleted first before being permanently deleted")
            }
            for version in all { try checkVersionIsUnreferenced(version.place) }
            return EndpointReply(
                .array(all.map { .integer($0.version) }),
                writing: all.map { .schema($0.place, nil) } + settingTombstones(of: subject))
        }
        guard !live.isEmpty else {
            throw RegistryError(
                .subjectSoftDeleted,
                "Subject '\(subject)' was soft deleted.Set permanent=true to delete permanently")
        }
        for version in live { try checkVersionIsUnreferenced(version.place) }
        return EndpointReply(
            .array(live.map { .integer($0.version) }),
            writing: [.deleteSubject(subject, through: last.version)])
    }

    func deleteVersion() throws(RegistryError) -> EndpointReply {
        let (subject, number) = (try authorizedSubject(for: .delete), try requestedVersion())
        let isPermanent = request.isParameterTrue("permanent")
        guard store.subjects[subject] != nil else { throw .subjectNotFound(subject) }
        let includesDeleted = isPermanent || number != SchemaStore.latest
        guard let found = store.version(number, of: subject, includingDeleted: includesDeleted)
        else {
            throw number == SchemaStore.latest
                ? .subjectNotFound(subject) : .versionNotFound(number)
        }
        let name = "Subject '\(subject)' Version \(found.version)"
        if found.isDeleted, !isPermanent {
            throw RegistryError(
                .versionSoftDeleted,
                "\(name) was soft deleted. Set permanent=true to delete permanently")
        }
        try checkScopeIsWritable(subject)
        try checkVersionIsUnreferenced(found.place)
        guard !isPermanent else {
            guard found.isDeleted else {
                throw RegistryError(
                    .versionNotSoftDeleted,
                    "\(name) was not deleted first before being permanently deleted")
            }
            return EndpointReply(.integer(found.version), writing: [.schema(found.place, nil)])
        }
        let deleted = RegistryRecord.Schema(
            id: found.schema.id, content: found.schema.content, isDeleted: true)
        return EndpointReply(.integer(found.version), writing: [.schema(found.place, deleted)])
    }

    func deleteContext() throws(RegistryError) -> EndpointReply {
        let scope = Subject(
            context: RegistryRequest.context(named: request.parameters[0]), name: "")
        try authorize(.alterConfigs, on: scope)
        guard !store.subjects.entries.contains(where: { $0.key.context == scope.context }) else {
            throw RegistryError(
                .contextNotEmpty,
                "The specified context '\(scope.context)' is not empty. Permanently delete its subjects first."
            )
        }
        let exists = scope != .root && store.contexts.contains(scope.context)
        return EndpointReply(
            text: "", writing: exists ? [.context(scope.context, exists: false)] : [])
    }

    func checkVersionIsUnreferenced(_ place: SubjectVersion) throws(RegistryError) {
        guard !store.liveReferrers(of: place).isEmpty else { return }
        throw RegistryError(
            .referenceExists,
            "One or more references exist to the schema {magic=1,keytype=SCHEMA,subject=\(place.subject),"
                + "version=\(place.version)}."
        )
    }

    /// Returns the records that remove the configuration and the mode of a permanently deleted subject.
    private func settingTombstones(of subject: Subject) -> [RegistryRecord] {
        (store.configs[subject] == nil ? [] : [.config(subject, nil)])
            + (store.modes[subject] == nil ? [] : [.mode(subject, nil)])
    }
}

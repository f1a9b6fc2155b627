internal import Model
internal import RegistryClient
internal import SchemaFormats
internal import TextFormats

/// The API routes for the schema registry.
///
/// The registry receives the user's credentials. The registry may have no authorization of its own, so the console also
/// requires the Describe permission on a subject's topic or on the cluster.
extension APICall {
    func configuredRegistry() throws(APIError) -> RegistryConnection {
        guard let registry = identity.registry else {
            throw APIError(
                .notConfigured,
                "No schema registry is configured. Set console.schema.registry.url.")
        }
        return registry
    }

    private static func isSubjectVisible(_ subject: String, _ topology: Topology) -> Bool {
        topology.allowsOnCluster(.describe)
            || topicName(of: subject).flatMap { topology[$0] } != nil
    }

    /// Returns the topic of the subject `TOPIC-key` or `TOPIC-value`, and nil for any other subject.
    static func topicName(of subject: String) -> Identifier? {
        ["-key", "-value"].first { subject.hasSuffix($0) }.map {
            Identifier(String(subject.dropLast($0.count)))
        }
    }

    /// Returns the user's permissions on the topic of a subject, which are empty if the subject has no topic.
    func topicPermissions(of subject: String) async throws -> Permissions {
        guard let name = Self.topicName(of: subject) else { return Permissions() }
        return try await Permissions.onTopics([name], using: admin)[name] ?? Permissions()
    }

    /// Returns the parameter `subject`, if the user may see that subject.
    func visibleSubject(in parameters: Parameters) async throws -> String {
        let subject = try parameters.text("subject")
        // Reject the empty name, `.` and `..`, because they cannot be a segment of a URL path.
        guard !["", ".", ".."].contains(subject) else {
            throw parameters.invalidValueError("subject", "a subject's name")
        }
        guard Self.isSubjectVisible(subject, try await view.topology.value()) else {
            throw APIError(
                .forbidden,
                "The request requires the Describe permission on the subject's topic or the cluster."
            )
        }
        return subject
    }

    func listSubjects() async throws -> JSONValue {
        let registry = try configuredRegistry()
        let topology = try await view.topology.value()
        let subjects = try await registry.call { client throws(RegistryClientError) in
            try client.subjects()
        }
        return object([
            "subjects": subjects.filter { Self.isSubjectVisible($0, topology) }.sorted(),
            "compatibility": try await compatibilityLevel(of: nil),
        ])
    }

    /// Returns a compatibility level, or nil if the user may not read the registry's configuration.
    private func compatibilityLevel(of subject: String?) async throws(APIError) -> String? {
        do {
            return try await configuredRegistry().call { client throws(RegistryClientError) in
                try client.compatibilityLevel(of: subject)
            }
        } catch {
            guard error.code == .forbidden else { throw error }
            return nil
        }
    }

    func describeSchemaVersion() async throws -> JSONValue {
        let registry = try configuredRegistry()
        let subject = try await visibleSubject(in: parameters)
        func fetchSchemaVersion(_ number: Int32) async throws -> RegisteredSchema {
            try await registry.call { client throws(RegistryClientError) in
                try client.version(number, of: subject)
            }
        }
        let versions = try await registry.call { client throws(RegistryClientError) in
            try client.versions(of: subject).sorted()
        }
        let schema = try await fetchSchemaVersion(
            try parameters.optionalNonNegativeInt32("version") ?? -1)
        let against =
            try parameters.optionalNonNegativeInt32("against")
            ?? versions.last { $0 < schema.version }
        func indentedIfJSON(_ text: String) -> String { RecordFormat.indentedJSON(text) ?? text }
        let text = indentedIfJSON(schema.definition.text)
        var diff: [JSONValue]?
        if let against {
            let old = indentedIfJSON(try await fetchSchemaVersion(against).definition.text)
            diff = LineDiff.lines(from: old, to: text).map {
                object(["op": $0.operation, "text": $0.text])
            }
        }
        return object([
            "subject": subject, "versions": versions,
            "compatibility": try await compatibilityLevel(of: subject),
            "version": schema.version, "id": schema.id, "type": schema.definition.type.rawValue,
            "text": text,
            "references": schema.definition.references.map {
                object(["name": $0.name, "subject": $0.subject, "version": $0.version])
            },
            "against": against, "diff": diff,
            "permissions": try await topicPermissions(of: subject).operationNames,
        ])
    }
}

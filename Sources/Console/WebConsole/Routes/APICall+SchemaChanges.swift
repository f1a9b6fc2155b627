internal import ClientRuntime
internal import Model
internal import RegistryClient
internal import SchemaFormats
internal import TextFormats

extension APICall {
    private static let schemaBytesMax = 1 << 20
    private static let referencesMax = 100

    /// Checks a schema against the subject's compatibility level, without registering the schema.
    func checkSchemaCompatibility() async throws -> JSONValue {
        let (subject, definition) = try await proposedSchema()
        let result = try await configuredRegistry().call { client throws(RegistryClientError) in
            try client.checkCompatibility(definition, subject: subject)
        }
        return object(["compatible": result.isCompatible, "messages": result.messages])
    }

    func registerSchema() async throws -> JSONValue {
        let (subject, definition) = try await proposedSchema()
        try await requirePermission(.write, named: "Write", on: subject)
        let (id, version) = try await configuredRegistry().call {
            client throws(RegistryClientError) in
            let id = try client.register(definition, subject: subject)
            return (id, try client.lookUp(definition, subject: subject).version)
        }
        return object(["id": id, "version": version])
    }

    /// Soft-deletes one version or all versions of a subject. Records that use these schemas remain readable.
    func deleteSchema() async throws {
        let subject = try await visibleSubject(in: parameters)
        let version = try parameters.optionalNonNegativeInt32("version")
        try await requirePermission(.delete, named: "Delete", on: subject)
        let path = ["subjects", subject] + (version.map { ["versions", String($0)] } ?? [])
        _ = try await configuredRegistry().call { client throws(RegistryClientError) in
            try client.request("DELETE", path)
        }
    }

    func setSchemaCompatibility() async throws {
        let subject = try await visibleSubject(in: parameters)
        let level = try parameters.text("compatibility")
        // The Write permission is not enough, because the compatibility level restricts the schemas that producers may
        // register.
        try await requirePermission(.alterConfigs, named: "AlterConfigs", on: subject)
        _ = try await configuredRegistry().call { client throws(RegistryClientError) in
            try client.request("PUT", ["config", subject], body: object(["compatibility": level]))
        }
    }

    private func proposedSchema() async throws -> (subject: String, SchemaDefinition) {
        let subject = try await visibleSubject(in: parameters)
        let type = try parameters.choice(
            "type", ["AVRO": SchemaType.avro, "JSON": .json, "PROTOBUF": .protobuf], default: .avro)
        guard let text = try parameters.optionalText("schema", bytesMax: Self.schemaBytesMax) else {
            throw parameters.invalidValueError("schema", "the text of a schema")
        }
        let given = try parameters.objectArray("references")
        guard given.count <= Self.referencesMax else {
            throw parameters.invalidValueError(
                "references", "at most \(Self.referencesMax) references")
        }
        var definition = SchemaDefinition(type: type, text: text)
        for reference in given {
            // The registry's messages can quote a referenced schema, so the user must be allowed to see that schema.
            definition.references.append(
                SchemaReference(
                    name: try reference.text("name"),
                    subject: try await visibleSubject(in: reference),
                    version: try reference.nonNegativeInt32("version")))
        }
        return (subject, definition)
    }

    /// Throws unless the user has the permission `operation` on the topic that the schema subject belongs to, or has
    /// the Alter permission on the cluster.
    private func requirePermission(
        _ operation: AclOperation, named permission: String, on subject: String
    ) async throws {
        // Reload the user's permissions before a change, because no broker will authorize this request.
        await view.topology.invalidate()
        if try await view.topology.value().allowsOnCluster(.alter) { return }
        if try await topicPermissions(of: subject).allows(operation) { return }
        throw APIError(
            .forbidden,
            "This change requires the \(permission) permission on the subject's topic, or Alter on the cluster."
        )
    }
}

internal import Model
internal import SchemaFormats
internal import TextFormats

extension RequestHandler {
    /// The REST API. Each path is also served below `/contexts/{context}`.
    static let routes: [(String, String, Route.Cost, Route.Endpoint)] = [
        ("GET", "/schemas/ids/{id}", .immutable, schemaByID),
        ("GET", "/schemas/ids/{id}/schema", .immutable, schemaTextByID),
        ("GET", "/schemas/ids/{id}/subjects", .expensive, subjectsByID),
        ("GET", "/schemas/ids/{id}/versions", .expensive, versionsByID),
        ("GET", "/schemas/guids/{guid}", .immutable, schemaByGUID),
        ("GET", "/schemas/guids/{guid}/ids", .cheap, idsByGUID),
        ("GET", "/schemas", .expensive, listSchemas),
        ("GET", "/schemas/types", .cheap, listTypes),
        ("GET", "/subjects", .expensive, listSubjects),
        ("POST", "/subjects/{subject}", .expensive, lookUp),
        ("DELETE", "/subjects/{subject}", .expensive, deleteSubject),
        ("GET", "/subjects/{subject}/metadata", .expensive, latestWithMetadata),
        ("GET", "/subjects/{subject}/versions", .expensive, listVersions),
        ("POST", "/subjects/{subject}/versions", .expensive, register),
        ("GET", "/subjects/{subject}/versions/{version}", .cheap, getVersion),
        ("DELETE", "/subjects/{subject}/versions/{version}", .expensive, deleteVersion),
        ("GET", "/subjects/{subject}/versions/{version}/schema", .cheap, getVersionText),
        ("GET", "/subjects/{subject}/versions/{version}/referencedby", .expensive, listReferrers),
        ("POST", "/compatibility/subjects/{subject}/versions", .expensive, testCompatibility),
        (
            "POST", "/compatibility/subjects/{subject}/versions/{version}", .expensive,
            testCompatibility
        ),
        ("GET", "/config", .expensive, getConfig),
        ("PUT", "/config", .expensive, putConfig),
        ("DELETE", "/config", .cheap, deleteConfig),
        ("GET", "/config/{subject}", .expensive, getConfig),
        ("PUT", "/config/{subject}", .expensive, putConfig),
        ("DELETE", "/config/{subject}", .cheap, deleteConfig),
        ("GET", "/mode", .expensive, getMode),
        ("PUT", "/mode", .expensive, putMode),
        ("DELETE", "/mode", .cheap, deleteMode),
        ("GET", "/mode/{subject}", .expensive, getMode),
        ("PUT", "/mode/{subject}", .expensive, putMode),
        ("DELETE", "/mode/{subject}", .cheap, deleteMode),
        ("GET", "/contexts", .expensive, listContexts),
        ("DELETE", "/contexts/{context}", .expensive, deleteContext),
        ("GET", "/", .probe, root),
        ("POST", "/", .probe, root),
        ("GET", "/v1/metadata/id", .cheap, clusterID),
        ("GET", "/v1/metadata/version", .cheap, serverVersion),
    ]

    func root() throws(RegistryError) -> Reply { Reply(.object([])) }

    func listTypes() throws(RegistryError) -> Reply {
        Reply(.array([SchemaType.json, .protobuf, .avro].map { .string($0.rawValue) }))
    }

    func clusterID() throws(RegistryError) -> Reply {
        let clusters = JSONValue(fields: [
            "kafka-cluster": .string(settings.kafkaClusterID),
            "schema-registry-cluster": .string(settings.groupID.text),
        ])
        let scope = JSONValue(fields: ["path": .array([]), "clusters": clusters])
        return Reply(JSONValue(fields: ["scope": scope, "id": .string("")]))
    }

    func serverVersion() throws(RegistryError) -> Reply {
        Reply(
            JSONValue(fields: [
                "version": .string(RegistrySettings.apiVersion), "commitId": .string("martlet"),
            ]))
    }
}

internal import Model
internal import SchemaFormats
internal import TextFormats

extension RequestHandler {
    /// The REST API. Each path is also served below `/contexts/{context}`.
    static let routes: [(String, String, RegistryRoute.Cost, RegistryRoute.Endpoint)] = [
        ("GET", "/schemas/ids/{id}", .immutable, getSchemaByID),
        ("GET", "/schemas/ids/{id}/schema", .immutable, getSchemaTextByID),
        ("GET", "/schemas/ids/{id}/subjects", .expensive, getSubjectsByID),
        ("GET", "/schemas/ids/{id}/versions", .expensive, getVersionsByID),
        ("GET", "/schemas/guids/{guid}", .immutable, getSchemaByGUID),
        ("GET", "/schemas/guids/{guid}/ids", .cheap, getIDsByGUID),
        ("GET", "/schemas", .expensive, listSchemas),
        ("GET", "/schemas/types", .cheap, listSchemaTypes),
        ("GET", "/subjects", .expensive, listSubjects),
        ("POST", "/subjects/{subject}", .expensive, lookUpSchema),
        ("DELETE", "/subjects/{subject}", .expensive, deleteSubject),
        ("GET", "/subjects/{subject}/metadata", .expensive, getLatestWithMetadata),
        ("GET", "/subjects/{subject}/versions", .expensive, listVersions),
        ("POST", "/subjects/{subject}/versions", .expensive, registerSchema),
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
        ("GET", "/", .probe, getRoot),
        ("POST", "/", .probe, getRoot),
        ("GET", "/v1/metadata/id", .cheap, getClusterID),
        ("GET", "/v1/metadata/version", .cheap, getServerVersion),
    ]

    func getRoot() throws(RegistryError) -> EndpointReply { EndpointReply(.object([])) }

    func listSchemaTypes() throws(RegistryError) -> EndpointReply {
        EndpointReply(.array([SchemaType.json, .protobuf, .avro].map { .string($0.rawValue) }))
    }

    func getClusterID() throws(RegistryError) -> EndpointReply {
        let clusters = JSONValue(fields: [
            "kafka-cluster": .string(settings.kafkaClusterID),
            "schema-registry-cluster": .string(settings.groupID.text),
        ])
        let scope = JSONValue(fields: ["path": .array([]), "clusters": clusters])
        return EndpointReply(JSONValue(fields: ["scope": scope, "id": .string("")]))
    }

    func getServerVersion() throws(RegistryError) -> EndpointReply {
        EndpointReply(
            JSONValue(fields: [
                "version": .string(RegistrySettings.apiVersion), "commitId": .string("martlet"),
            ]))
    }
}

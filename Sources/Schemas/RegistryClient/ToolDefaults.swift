/// The default registry URL and credentials of the command-line tools.
package enum ToolDefaults {
    package static let urlVariable = "SCHEMA_REGISTRY_URL"
    package static let userVariable = "SCHEMA_REGISTRY_USER"
    /// The default URL, which is the same as in Confluent's tools.
    package static let url = "http://localhost:8081"

    /// Returns the serializer properties with defaults from environment variables. An empty variable counts as unset.
    package static func addingEnvironmentDefaults(
        _ given: [String: String], from environment: [String: String]
    )
        -> [String: String]
    {
        let environment = environment.filter { !$0.value.isEmpty }
        var properties = given
        properties["schema.registry.url"] =
            given["schema.registry.url"] ?? environment[urlVariable] ?? url
        let hasCredentials = given.keys.contains {
            $0.hasSuffix("basic.auth.user.info") || $0.hasSuffix("auth.credentials.source")
        }
        if let user = environment[userVariable], !hasCredentials {
            properties["basic.auth.credentials.source"] = "USER_INFO"
            properties["basic.auth.user.info"] = user
        }
        return properties
    }
}

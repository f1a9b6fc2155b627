internal import Platform
internal import RegistryClient
internal import TextFormats
internal import ToolKit

/// A registry client that is configured by a tool's flags, and whose errors are tool failures.
struct RegistryConnection {
    let client: SchemaRegistryClient

    /// Reads the flags, the environment, and the serializers' properties in `--command-config`, such as
    /// `schema.registry.ssl.truststore.location`.
    init(_ arguments: Arguments, on host: ToolContext) throws(ToolFailure) {
        let file = try host.clientProperties(arguments)
        var properties: [String: String] = [:]
        for key in file.keys { properties[key] = file[key] }
        properties["schema.registry.url"] = arguments.value("url") ?? file["schema.registry.url"]
        if let user = arguments.value("user") ?? file["basic.auth.user.info"] {
            (properties["basic.auth.credentials.source"], properties["basic.auth.user.info"]) = (
                "USER_INFO", user
            )
        }
        properties["max.retries"] = file["max.retries"] ?? "0"
        do {
            var configuration = try RegistryClientConfiguration(
                properties: ToolDefaults.addingEnvironmentDefaults(
                    properties, from: HostProcess.environment))
            // The registry itself waits for up to 30 seconds while it elects a writer.
            configuration.timeout = max(configuration.timeout, .seconds(40))
            client = SchemaRegistryClient(configuration)
        } catch {
            throw .usage(error.description)
        }
    }

    func send(
        _ method: String, _ path: [String], query: [(String, String)] = [], body: JSONValue? = nil
    ) throws(ToolFailure) -> JSONValue {
        do { return try client.request(method, path, query: query, body: body) } catch {
            throw failure(error)
        }
    }

    /// Returns nil if the subject has a version. Otherwise returns a message that names the most similar subjects.
    func describeIfMissing(_ subject: String) throws(ToolFailure) -> String? {
        do {
            _ = try client.versions(of: subject)
            return nil
        } catch {
            guard error.errorCode == 40401 else { throw failure(error) }
        }
        let known = try send("GET", ["subjects"]).array?.compactMap(\.string) ?? []
        return "Subject \(subject) does not exist."
            + SpellingSuggestion.line(for: subject, among: known)
    }

    func failure(_ error: RegistryClientError) -> ToolFailure {
        let hint =
            if error.kind == .unavailable {
                "\nCheck that the registry is running, and pass its address with --url."
            } else if error.errorCode == 401 {
                "\nPass --user user:password."
            } else { "" }
        return .failed(error.description + hint)
    }
}

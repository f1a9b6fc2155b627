package import ClientRuntime
internal import Configuration
internal import Platform
package import TextFormats

/// The addresses that a tool connects to first.
package enum BootstrapServers {
    /// The environment variable that holds the default bootstrap servers. Its name does not start with `KAFKA_`,
    /// because `container-start` maps such variables to broker settings.
    package static let variable = "MARTLET_BOOTSTRAP_SERVER"
    /// The bootstrap server to use when nothing else is configured.
    package static let fallback = "localhost:9092"

    /// Returns the bootstrap servers from the first source that is set: the flag, the `bootstrap.servers` client
    /// property, the environment variable and the fallback. An empty environment variable counts as unset.
    ///
    /// - Throws: `ToolFailure` if the chosen value is not a list of addresses.
    package static func resolve(
        flag: String?, properties: Properties,
        environment: [String: String] = HostProcess.environment
    ) throws(ToolFailure) -> [ServerAddress] {
        if let text = flag ?? properties["bootstrap.servers"] { return try parse(text) }
        // A default would send the command to a different cluster than the file names.
        guard properties["bootstrap.controllers"] == nil else {
            throw .usage(
                "The tools do not read the bootstrap.controllers property. "
                    + "Pass --bootstrap-controller or --bootstrap-server.")
        }
        guard let text = environment[variable], !text.isEmpty else { return try parse(fallback) }
        return try parse(text, errorPrefix: "\(variable): ")
    }

    private static func parse(
        _ text: String, errorPrefix: String = ""
    ) throws(ToolFailure) -> [ServerAddress] {
        do { return try ServerAddress.list(text) } catch {
            throw .failed(errorPrefix + error.description)
        }
    }
}

public import Configuration
internal import Platform
internal import Ports
public import TextFormats

/// Support for the JVM option in `KAFKA_OPTS` that a node also needs: the path of the JAAS configuration file.
public enum JavaOptions {
    private static let loginFile = "-Djava.security.auth.login.config="

    /// Returns the node's properties, with missing JAAS configurations filled in from the file that
    /// `-Djava.security.auth.login.config` specifies.
    ///
    /// - Throws: `ConfigError` if the file cannot be read or parsed.
    public static func applyJAASFile(_ properties: Properties) throws(ConfigError) -> Properties {
        let options = (HostProcess.environment["KAFKA_OPTS"] ?? "")
            .split(whereSeparator: \.isWhitespace)
        guard let option = options.last(where: { $0.hasPrefix(loginFile) }) else {
            return properties
        }
        var path = option.dropFirst(loginFile.count).filter { $0 != "\"" && $0 != "'" }
        if path.hasPrefix("file:") { path.removeFirst(5) }
        var filled = properties
        do {
            let text = try LinuxFileSystem().text(of: path)
            filled.applyJAASConfig(from: try JAASConfigFile(parsing: text))
        } catch {
            let reason = (error as? FileError)?.reason ?? "\(error)"
            throw ConfigError(
                "KAFKA_OPTS", value: String(option),
                allowed: "a readable JAAS configuration file: \(reason)")
        }
        return filled
    }
}

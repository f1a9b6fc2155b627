public import IdentityProviders
internal import Platform
internal import Ports
public import Settings
public import TextFormats

/// Support for the Java system properties in `KAFKA_OPTS` that also apply without a JVM: the JAAS file, the Kerberos
/// configuration file and the allowed OAuth URLs.
public enum JavaOptions {
    private static let loginFile = "java.security.auth.login.config"

    /// Returns the last value of `-Dname=value` in `KAFKA_OPTS`, without quotes.
    private static func property(_ name: String) -> String? {
        let prefix = "-D\(name)="
        let options = (HostProcess.environment["KAFKA_OPTS"] ?? "")
            .split(whereSeparator: \.isWhitespace)
        return options.last { $0.hasPrefix(prefix) }?.dropFirst(prefix.count)
            .filter { $0 != "\"" && $0 != "'" }
    }

    /// Returns the node's properties, with missing JAAS configurations filled in from the file that
    /// `-Djava.security.auth.login.config` specifies.
    ///
    /// - Throws: `ConfigError` if the file cannot be read or parsed.
    public static func applyJAASFile(_ properties: Properties) throws(ConfigError) -> Properties {
        var filled = properties
        if let file = try jaasFile() { filled.applyJAASConfig(from: file) }
        return filled
    }

    /// Reads the file that `-Djava.security.auth.login.config` specifies. Returns nil if the option is absent.
    public static func jaasFile() throws(ConfigError) -> JAASConfigFile? {
        guard let value = property(loginFile) else { return nil }
        let path = value.hasPrefix("file:") ? String(value.dropFirst("file:".count)) : value
        do {
            return try JAASConfigFile(parsing: try LinuxFileSystem().text(of: path))
        } catch {
            let reason = (error as? FileError)?.reason ?? "\(error)"
            throw ConfigError(
                "KAFKA_OPTS", value: "-D\(loginFile)=\(value)",
                allowed: "a readable JAAS configuration file: \(reason)")
        }
    }

    /// The URLs in `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls`. As in Kafka, none is allowed by default.
    public static var allowedOAuthURLs: AllowedOAuthURLs {
        let list = property(AllowedOAuthURLs.propertyName) ?? ""
        return .only(Set(list.split(separator: ",").map { String($0) }))
    }

    /// Passes `-Djava.security.krb5.conf` to the Kerberos library, which reads the path only from the environment
    /// variable `KRB5_CONFIG`. Call it before the process starts a thread.
    public static func exportKerberosConfiguration() {
        guard let path = property("java.security.krb5.conf") else { return }
        HostProcess.setEnvironment("KRB5_CONFIG", to: path)
    }
}

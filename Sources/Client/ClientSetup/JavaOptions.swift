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
    /// - Throws: `ConfigError` if the file cannot be read or parsed. As in Kafka, the file may be missing if no
    ///   listener needs it.
    public static func applyJAASFile(_ properties: Properties) throws(ConfigError) -> Properties {
        if let value = property(loginFile), !LinuxFileSystem().exists(path(in: value)),
            !needsJAASFile(properties)
        {
            return properties
        }
        var filled = properties
        if let file = try jaasFile() { filled.applyJAASConfig(from: file) }
        return filled
    }

    /// Returns true if a SASL listener has a mechanism without its own `sasl.jaas.config`.
    private static func needsJAASFile(_ properties: Properties) -> Bool {
        func list(_ key: String) -> [String] {
            SettingKind.entries(properties[key]?.lowercased() ?? "")
        }
        let protocols = list("listener.security.protocol.map").map {
            $0.filter { !$0.isWhitespace }.split(separator: ":").map { String($0) }
        }
        let names = list("listeners").map { String($0.prefix { $0 != ":" }) }
        return (names + list("controller.listener.names")).contains { name in
            let securityProtocol = protocols.first { $0.first == name }?.last ?? name
            guard securityProtocol.hasPrefix("sasl_") else { return false }
            let prefix = "listener.name.\(name)"
            let lists = [
                list("\(prefix).sasl.enabled.mechanisms"), list("sasl.enabled.mechanisms"),
            ]
            let mechanisms = lists.first { !$0.isEmpty } ?? ["gssapi"]
            return mechanisms.contains { properties["\(prefix).\($0).sasl.jaas.config"] == nil }
        }
    }

    private static func path(in value: String) -> String {
        value.hasPrefix("file:") ? String(value.dropFirst("file:".count)) : value
    }

    /// Reads the file that `-Djava.security.auth.login.config` specifies. Returns nil if the option is absent.
    public static func jaasFile() throws(ConfigError) -> JAASConfigFile? {
        guard let value = property(loginFile) else { return nil }
        do {
            return try JAASConfigFile(parsing: try LinuxFileSystem().text(of: path(in: value)))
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

public import ClientRuntime
public import Model
internal import Networking
internal import Platform
internal import Ports
public import SASL
public import Settings
public import TextFormats

extension ClientConfiguration {
    /// Applies `security.protocol` and the `ssl.*` and `sasl.*` properties, and reads the files that they name.
    ///
    /// - Parameters:
    ///   - jaasFile: Returns the JAAS file that applies if `sasl.jaas.config` is unset, if there is one.
    ///   - warn: Receives a message for each setting that is ignored or unsafe.
    public mutating func updateSecurity(
        from properties: Properties, jaasFile: () throws(ConfigError) -> JAASConfigFile? = { nil },
        warn: (String) -> Void
    ) throws(ConfigError) {
        let choices = SecurityProtocol.allCases.map { ($0.name, $0) }
        let security =
            try SettingsReader(properties).read(.choice("security.protocol", of: choices))
            ?? .plaintext
        tls = try Self.tlsSettings(security, properties, warn: warn)
        credentials = try Self.credentials(security, properties, jaasFile: jaasFile)
    }

    /// Returns the TLS settings from the `ssl.*` properties, or nil if the security protocol does not use TLS.
    private static func tlsSettings(
        _ security: SecurityProtocol, _ properties: Properties, warn: (String) -> Void
    ) throws(ConfigError) -> TLSSettings? {
        guard security.isEncrypted else { return nil }
        let settings = try TLSSettings { properties[$0] }
        TLSSettings.warnings { properties[$0] }.forEach(warn)
        // Validate the TLS settings now, because the client would keep retrying with invalid ones.
        do { try LinuxTransport().makeTLSContext(settings).warnings.forEach(warn) } catch {
            throw ConfigError("ssl.*", "\(error)")
        }
        return settings
    }

    /// Returns the SASL credentials from `sasl.mechanism` and `sasl.jaas.config`, or nil if the security protocol does
    /// not use SASL.
    public static func credentials(
        _ security: SecurityProtocol, _ properties: Properties,
        jaasFile: () throws(ConfigError) -> JAASConfigFile? = { nil }
    ) throws(ConfigError) -> ClientCredentials? {
        guard security.usesSASL else { return nil }
        let choices = SASLMechanism.all.map { ($0.name, $0) }
        let mechanism =
            try SettingsReader(properties).read(.choice("sasl.mechanism", of: choices)) ?? .gssapi
        let options = try loginOptions(security, properties, jaasFile: jaasFile)
        if let login = try ExternalLogin(mechanism, options: options, reading: { properties[$0] }) {
            return .external(login)
        }
        do throws(ClientCredentials.InvalidOption) {
            return try ClientCredentials(mechanism, options: options, token: try token(properties))
        } catch {
            throw ConfigError("sasl.jaas.config", "sasl.jaas.config: \(error)")
        }
    }

    /// Returns the options of `sasl.jaas.config`, or else of `KafkaClient` in the JAAS file.
    private static func loginOptions(
        _ security: SecurityProtocol, _ properties: Properties,
        jaasFile: () throws(ConfigError) -> JAASConfigFile?
    ) throws(ConfigError) -> [Identifier: String] {
        if let text = properties["sasl.jaas.config"] {
            do throws(LoginModule.ParseError) {
                return try LoginModule(parsing: text).options
            } catch {
                throw ConfigError("sasl.jaas.config", "sasl.jaas.config cannot be read: \(error)")
            }
        }
        if let module = try jaasFile()?.clientModule { return module.options }
        throw ConfigError(
            "sasl.jaas.config",
            "sasl.jaas.config is missing. \(security.name) requires credentials, as in "
                + "org.apache.kafka.common.security.scram.ScramLoginModule required "
                + "username=\"ann\" password=\"…\";")
    }

    /// Reads the OAUTHBEARER token from the `file:///` URL in `sasl.oauthbearer.token.endpoint.url`. Returns nil if the
    /// property is unset.
    private static func token(_ properties: Properties) throws(ClientCredentials.InvalidOption)
        -> String?
    {
        let name = "sasl.oauthbearer.token.endpoint.url"
        guard let url = properties[name], !url.isEmpty else { return nil }
        guard url.hasPrefix("file:///") else {
            throw .init("\(name) must be an https://, http:// or file:/// URL.")
        }
        let path = String(url.dropFirst("file://".count))
        do {
            return String(try LinuxFileSystem().text(of: path).filter { !$0.isWhitespace })
        } catch {
            throw .init("\(path): \(error.reason)")
        }
    }
}

public import ClientRuntime
public import Configuration
public import Model
internal import Networking
internal import Platform
internal import Ports
public import SASL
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
    ) throws(ClientSetupError) {
        let security = try Self.securityProtocol(properties)
        tls = try Self.tlsSettings(security, properties, warn: warn)
        credentials = try Self.credentials(security, properties, jaasFile: jaasFile)
    }

    /// Parses `security.protocol`. The default is `PLAINTEXT`.
    private static func securityProtocol(_ properties: Properties) throws(ClientSetupError)
        -> SecurityProtocol
    {
        let name = properties["security.protocol"] ?? SecurityProtocol.plaintext.name
        guard let found = SecurityProtocol.allCases.first(where: { $0.name == name.uppercased() })
        else {
            let names = SecurityProtocol.allCases.map(\.name).joined(separator: ", ")
            throw ClientSetupError("security.protocol=\(name): must be one of \(names)")
        }
        return found
    }

    /// Returns the TLS settings from the `ssl.*` properties, or nil if the security protocol does not use TLS.
    private static func tlsSettings(
        _ security: SecurityProtocol, _ properties: Properties, warn: (String) -> Void
    ) throws(ClientSetupError) -> TLSSettings? {
        guard security.isEncrypted else { return nil }
        do {
            let settings = try TLSSettings { properties[$0] }
            // Validate the TLS settings now, because the client would keep retrying with invalid ones.
            let context = try LinuxTransport().makeTLSContext(settings)
            for warning in TLSSettings.warnings(reading: { properties[$0] }) + context.warnings {
                warn(warning)
            }
            return settings
        } catch {
            throw ClientSetupError("\(error)")
        }
    }

    /// Returns the SASL credentials from `sasl.mechanism` and `sasl.jaas.config`, or nil if the security protocol does
    /// not use SASL.
    public static func credentials(
        _ security: SecurityProtocol, _ properties: Properties,
        jaasFile: () throws(ConfigError) -> JAASConfigFile? = { nil }
    ) throws(ClientSetupError) -> ClientCredentials? {
        guard security.usesSASL else { return nil }
        let mechanism = try mechanism(properties["sasl.mechanism"] ?? "GSSAPI")
        let options = try loginOptions(security, properties, jaasFile: jaasFile)
        do throws(ConfigError) {
            if let login = try ExternalLogin(
                mechanism, options: options, reading: { properties[$0] })
            {
                return .external(login)
            }
        } catch {
            throw ClientSetupError(error.description)
        }
        do throws(ClientCredentials.InvalidOption) {
            return try ClientCredentials(mechanism, options: options, token: try token(properties))
        } catch {
            throw ClientSetupError("sasl.jaas.config: \(error)")
        }
    }

    /// Returns the options of `sasl.jaas.config`, or else of `KafkaClient` in the JAAS file.
    private static func loginOptions(
        _ security: SecurityProtocol, _ properties: Properties,
        jaasFile: () throws(ConfigError) -> JAASConfigFile?
    ) throws(ClientSetupError) -> [Identifier: String] {
        if let text = properties["sasl.jaas.config"] {
            do throws(LoginModule.ParseError) {
                return try LoginModule(parsing: text).options
            } catch {
                throw ClientSetupError("sasl.jaas.config cannot be read: \(error)")
            }
        }
        do throws(ConfigError) {
            if let module = try jaasFile()?.clientModule { return module.options }
        } catch {
            throw ClientSetupError(error.description)
        }
        throw ClientSetupError(
            "sasl.jaas.config is missing. \(security.name) requires credentials, as in "
                + "org.apache.kafka.common.security.scram.ScramLoginModule required "
                + "username=\"ann\" password=\"…\";")
    }

    private static func mechanism(_ name: String) throws(ClientSetupError) -> SASLMechanism {
        guard let mechanism = SASLMechanism(name: name) else {
            let names = SASLMechanism.all.map(\.name).joined(separator: ", ")
            throw ClientSetupError("sasl.mechanism=\(name): must be one of \(names)")
        }
        return mechanism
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

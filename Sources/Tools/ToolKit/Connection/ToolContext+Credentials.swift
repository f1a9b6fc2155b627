internal import Client
internal import Configuration
package import Model
internal import Networking
internal import Ports
package import SASL
package import TextFormats
internal import ToolIO

extension ToolContext {
    /// Parses `security.protocol`. The default is `PLAINTEXT`.
    func securityProtocol(_ properties: Properties) throws(ToolFailure) -> SecurityProtocol {
        let name = properties["security.protocol"] ?? SecurityProtocol.plaintext.name
        guard let found = SecurityProtocol.allCases.first(where: { $0.name == name.uppercased() })
        else {
            let names = SecurityProtocol.allCases.map(\.name).joined(separator: ", ")
            throw .failed("security.protocol=\(name): must be one of \(names)")
        }
        return found
    }

    /// Returns the TLS settings from the `ssl.*` properties, or nil if the security protocol does not use TLS.
    func tlsSettings(
        _ security: SecurityProtocol, _ properties: Properties
    ) throws(ToolFailure) -> TLSSettings? {
        guard security.isEncrypted else { return nil }
        do {
            let settings = try TLSSettings { properties[$0] }
            // Validate the TLS settings now, because the client would keep retrying with invalid ones.
            let context = try LinuxTransport().makeTLSContext(settings)
            for warning in TLSSettings.warnings(reading: { properties[$0] }) + context.warnings {
                output.error("Warning: \(warning)")
            }
            return settings
        } catch {
            throw .failed("\(error)")
        }
    }

    /// Returns the SASL credentials from `sasl.mechanism` and `sasl.jaas.config`, or nil if the security protocol does
    /// not use SASL.
    package func credentials(
        _ security: SecurityProtocol, _ properties: Properties
    ) throws(ToolFailure) -> ClientCredentials? {
        guard security.usesSASL else { return nil }
        let mechanism = try mechanism(properties["sasl.mechanism"] ?? "GSSAPI")
        let options = try loginOptions(security, properties)
        do throws(ConfigError) {
            if let login = try ExternalLogin(
                mechanism, options: options, reading: { properties[$0] })
            {
                return .external(login)
            }
        } catch {
            throw .failed(error.description)
        }
        do throws(ClientCredentials.InvalidOption) {
            return try ClientCredentials(mechanism, options: options, token: try token(properties))
        } catch {
            throw .failed("sasl.jaas.config: \(error)")
        }
    }

    /// Returns the options of `sasl.jaas.config`, or else of `KafkaClient` in the JAAS file of `KAFKA_OPTS`.
    private func loginOptions(
        _ security: SecurityProtocol, _ properties: Properties
    ) throws(ToolFailure) -> [Identifier: String] {
        if let text = properties["sasl.jaas.config"] {
            do throws(LoginModule.ParseError) {
                return try LoginModule(parsing: text).options
            } catch {
                throw .failed("sasl.jaas.config cannot be read: \(error)")
            }
        }
        do throws(ConfigError) {
            if let module = try JavaOptions.jaasFile()?.clientModule { return module.options }
        } catch {
            throw .failed(error.description)
        }
        throw .failed(
            "sasl.jaas.config is missing. \(security.name) requires credentials, as in "
                + "org.apache.kafka.common.security.scram.ScramLoginModule required "
                + "username=\"ann\" password=\"…\";")
    }

    private func mechanism(_ name: String) throws(ToolFailure) -> SASLMechanism {
        guard let mechanism = SASLMechanism(name: name) else {
            let names = SASLMechanism.all.map(\.name).joined(separator: ", ")
            throw .failed("sasl.mechanism=\(name): must be one of \(names)")
        }
        return mechanism
    }

    /// Reads the OAUTHBEARER token from the `file:///` URL in `sasl.oauthbearer.token.endpoint.url`. Returns nil if the
    /// property is unset.
    private func token(_ properties: Properties) throws(ClientCredentials.InvalidOption) -> String?
    {
        let name = "sasl.oauthbearer.token.endpoint.url"
        guard let url = properties[name], !url.isEmpty else { return nil }
        guard url.hasPrefix("file:///") else {
            throw .init("\(name) must be an https://, http:// or file:/// URL.")
        }
        do throws(ToolFailure) {
            let text = try text(ofFile: String(url.dropFirst("file://".count)))
            return String(text.filter { !$0.isWhitespace })
        } catch {
            guard case .failed(let message) = error else { throw .init("\(name) cannot be read") }
            throw .init(message)
        }
    }
}

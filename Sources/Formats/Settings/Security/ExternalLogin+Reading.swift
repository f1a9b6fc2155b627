public import Model
internal import TextFormats

extension ExternalLogin {
    /// Parses the login of a client or node. Returns nil if the mechanism and settings need neither Kerberos nor an
    /// HTTP token endpoint.
    ///
    /// - Parameters:
    ///   - options: The options of the JAAS login module.
    ///   - text: Returns a setting's value, or nil or an empty string if it is unset.
    /// - Throws: ``ConfigError`` if a setting or an option is missing or invalid.
    public init?(
        _ mechanism: SASLMechanism, options: [Identifier: String],
        reading text: @escaping (String) -> String?
    ) throws(ConfigError) {
        let reader = LoginSettingsReader(options: options, text: text)
        switch mechanism {
        case .plain, .scram: return nil
        case .gssapi: self = .kerberos(try reader.kerberosClient())
        case .oauthBearer:
            guard let endpoint = try reader.tokenEndpoint() else { return nil }
            self = .oauth(endpoint)
        }
    }
}

extension KerberosLogin {
    /// Parses the options of Java's `Krb5LoginModule`.
    public init(options: [Identifier: String]) {
        self.init()
        func value(_ name: Identifier) -> String? {
            options[name].flatMap { $0.isEmpty ? nil : $0 }
        }
        func path(_ name: Identifier) -> String? {
            value(name).map { $0.hasPrefix("file:") ? String($0.dropFirst("file:".count)) : $0 }
        }
        principal = value("principal").flatMap { $0 == "*" ? nil : $0 }
        usesKeytab = value("useKeyTab")?.lowercased() == "true"
        keytab = path("keyTab")
        usesTicketCache = value("useTicketCache")?.lowercased() == "true"
        ticketCache = path("ticketCache")
    }
}

extension TLSSettings {
    /// Parses the TLS settings for a token or JWKS endpoint. As in Kafka, they are the `ssl.*` options of the JAAS
    /// login module, not the settings of the listener or client.
    ///
    /// - Throws: ``ConfigError`` if a setting or an option is missing or invalid.
    public init(loginOptions options: [Identifier: String]) throws(ConfigError) {
        try self.init { options[Identifier($0)] }
    }
}

extension String {
    /// Whether the text starts with `http://` or `https://`, ignoring case, and has a host.
    package var isHTTPURL: Bool {
        ["http://", "https://"].contains {
            lowercased().hasPrefix($0) && (dropFirst($0.count).first ?? "/") != "/"
        }
    }
}

private struct LoginSettingsReader {
    let options: [Identifier: String]
    let text: (String) -> String?

    private func value(_ name: String) -> String? { text(name).flatMap { $0.isEmpty ? nil : $0 } }

    private func option(_ name: Identifier) -> String? {
        options[name].flatMap { $0.isEmpty ? nil : $0 }
    }

    private func duration(_ name: String) throws(ConfigError) -> Duration? {
        guard let value = value(name) else { return nil }
        guard let number = Int32(value), number >= 0 else {
            throw ConfigError(name, value: value, allowed: "0 to \(Int32.max) milliseconds")
        }
        return .milliseconds(number)
    }

    private func fraction(_ name: String) throws(ConfigError) -> Double? {
        guard let value = value(name) else { return nil }
        guard let number = Double(value), (0...1).contains(number) else {
            throw ConfigError(name, value: value, allowed: "a number from 0 to 1")
        }
        return number
    }

    func kerberosClient() throws(ConfigError) -> KerberosLogin {
        var login = KerberosLogin(options: options)
        guard login.usesTicketCache || login.usesKeytab && login.principal != nil else {
            throw ConfigError(
                "sasl.jaas.config", value: options.isEmpty ? nil : Password.mask,
                allowed: "com.sun.security.auth.module.Krb5LoginModule required with "
                    + "useKeyTab=true keyTab=\"…\" principal=\"…\", or with useTicketCache=true")
        }
        let setting = "sasl.kerberos.service.name"
        guard let name = option("serviceName") ?? value(setting) else {
            throw ConfigError(
                setting, value: nil,
                allowed: "the first component of the brokers' principals, such as kafka")
        }
        if let other = value(setting), other != name {
            throw ConfigError(
                setting, value: other, allowed: "the same as the JAAS option serviceName, \(name)")
        }
        login.serviceName = name
        login.renewWindowFactor =
            try fraction("sasl.kerberos.ticket.renew.window.factor") ?? login.renewWindowFactor
        return login
    }

    func tokenEndpoint() throws(ConfigError) -> OAuthTokenEndpoint? {
        guard let url = value("sasl.oauthbearer.token.endpoint.url"), url.isHTTPURL else {
            return nil
        }
        var endpoint = OAuthTokenEndpoint(url: url, grant: try grant())
        endpoint.scope = value("sasl.oauthbearer.scope") ?? option("scope")
        endpoint.extensions = try extensions()
        endpoint.encodesCredentials =
            value("sasl.oauthbearer.header.urlencode")?.lowercased() == "true"
        endpoint.tls = try TLSSettings(loginOptions: options)
        let durations: [(String, WritableKeyPath<OAuthTokenEndpoint, Duration>)] = [
            ("connect.timeout.ms", \.connectTimeout), ("read.timeout.ms", \.readTimeout),
            ("retry.backoff.ms", \.retryBackoff), ("retry.backoff.max.ms", \.retryBackoffMax),
        ]
        for (name, field) in durations {
            if let value = try duration("sasl.login.\(name)") { endpoint[keyPath: field] = value }
        }
        endpoint.refreshWindowFactor =
            try fraction("sasl.login.refresh.window.factor") ?? endpoint.refreshWindowFactor
        return endpoint
    }

    /// Selects the grant as Kafka does. The retriever class selects the JWT bearer grant. In the client credentials
    /// grant, an assertion file or an issuer claim selects an assertion instead of a secret.
    private func grant() throws(ConfigError) -> OAuthTokenEndpoint.Grant {
        let setting = "sasl.oauthbearer.jwt.retriever.class"
        let prefix = "org.apache.kafka.common.security.oauthbearer."
        switch value(setting) {
        case prefix + "JwtBearerJwtRetriever": return .jwtBearer(try assertion())
        case nil, prefix + "DefaultJwtRetriever", prefix + "ClientCredentialsJwtRetriever": break
        case let other:
            throw ConfigError(
                setting, value: other,
                allowed: "DefaultJwtRetriever, ClientCredentialsJwtRetriever or "
                    + "JwtBearerJwtRetriever, with the prefix \(prefix)")
        }
        let selectors = ["sasl.oauthbearer.assertion.file", "sasl.oauthbearer.assertion.claim.iss"]
        guard selectors.contains(where: { value($0) != nil }) else {
            return .clientSecret(
                clientID: try credential("id", or: "clientId"),
                secret: try credential("secret", or: "clientSecret"))
        }
        let clientID = value("sasl.oauthbearer.client.credentials.client.id") ?? option("clientId")
        return .clientAssertion(clientID: clientID, try assertion())
    }

    private func assertion() throws(ConfigError) -> OAuthAssertion {
        if let path = value("sasl.oauthbearer.assertion.file") { return .file(path) }
        let keySetting = "sasl.oauthbearer.assertion.private.key.file"
        guard let keyFile = value(keySetting) else {
            throw ConfigError(
                keySetting, value: nil,
                allowed:
                    "the key that signs assertions, unless sasl.oauthbearer.assertion.file is set")
        }
        var signing = OAuthAssertion.Signing(keyFile: keyFile)
        signing.passphrase = value("sasl.oauthbearer.assertion.private.key.passphrase")
        signing.templateFile = value("sasl.oauthbearer.assertion.template.file")
        signing.claims["iss"] = value("sasl.oauthbearer.assertion.claim.iss")
        signing.claims["sub"] = value("sasl.oauthbearer.assertion.claim.sub")
        signing.claims["aud"] = value("sasl.oauthbearer.assertion.claim.aud")
        let algorithms = [("RS256", "RS256"), ("ES256", "ES256")]
        signing.algorithm =
            try read(.choice("sasl.oauthbearer.assertion.algorithm", of: algorithms))
            ?? signing.algorithm
        signing.lifetimeSeconds =
            try read(.int("sasl.oauthbearer.assertion.claim.exp.seconds", in: 0...86_400))
            ?? signing.lifetimeSeconds
        signing.notBeforeSeconds =
            try read(.int("sasl.oauthbearer.assertion.claim.nbf.seconds", in: 0...3_600))
            ?? signing.notBeforeSeconds
        signing.includesID =
            try read(.boolean("sasl.oauthbearer.assertion.claim.jti.include")) ?? false
        return .signed(signing)
    }

    private func read<Value>(_ key: ConfigKey<Value>) throws(ConfigError) -> Value? {
        guard let text = value(key.name) else { return nil }
        return try SettingsReader(Properties([key.name: text])).read(key)
    }

    private func credential(_ suffix: String, or name: Identifier) throws(ConfigError) -> String {
        let setting = "sasl.oauthbearer.client.credentials.client.\(suffix)"
        guard let found = value(setting) ?? option(name) else {
            throw ConfigError(
                setting, value: nil,
                allowed: "set, or given as the JAAS option \(name). To use an assertion instead "
                    + "of a secret, set sasl.oauthbearer.assertion.claim.iss")
        }
        return found
    }

    /// Returns the SASL extensions from options such as `extension_cluster="a"` (RFC 7628 §3.1).
    private func extensions() throws(ConfigError) -> [String: String] {
        var extensions: [String: String] = [:]
        for (option, value) in options.sorted(by: { $0.key < $1.key })
        where option.hasPrefix("extension_") {
            let name = String(option.text.dropFirst("extension_".count))
            guard !name.isEmpty, name != "auth", name.allSatisfy({ $0.isASCII && $0.isLetter }),
                value.utf8.allSatisfy({ (0x20...0x7E).contains($0) })
            else {
                throw ConfigError(
                    "sasl.jaas.config", value: option.text,
                    allowed: "an extension whose name has only letters and is not auth, "
                        + "and whose value is printable ASCII")
            }
            extensions[name] = value
        }
        return extensions
    }
}

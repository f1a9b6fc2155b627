public import Model

extension NodeConfiguration {
    /// The listeners used between nodes: the inter-broker listener (on brokers) and the first controller listener.
    public var nodeListeners: [String] {
        (isBroker ? [interBrokerListener] : []) + controllerListenerNames.prefix(1)
    }

    /// Returns the SASL mechanism with which this node authenticates on an inter-broker or controller listener.
    public func interNodeMechanism(on listener: String) -> SASLMechanism? {
        let setting =
            controllerListenerNames.contains(listener)
            ? "sasl.mechanism.controller.protocol" : "sasl.mechanism.inter.broker.protocol"
        return settings.text(setting).flatMap { SASLMechanism(name: $0) }
    }

    /// The delay before the response to a failed authentication (KIP-306).
    public var failedAuthenticationDelay: Duration {
        settings.duration("connection.failed.authentication.delay.ms")
    }
}

extension NodeConfiguration.NodeConfigurationParser {
    private static let mechanisms = SASLMechanism.all.map(\.name).joined(separator: ", ")
    private static let urlSchemes = "an https://, http:// or file:/// URL"

    /// The listeners used between nodes: the inter-broker listener (on brokers) and the first controller listener.
    var nodeListeners: [String] {
        (isBroker ? [interBrokerListener] : []) + controllerListenerNames.prefix(1)
    }

    /// Validates the authentication settings. An incomplete SASL listener configuration would reject every client.
    mutating func checkAuthentication() {
        for listener in listeners
        where listener.securityProtocol.usesSASL { checkMechanisms(of: listener.listener) }
        for listener in nodeListeners where securityProtocols[listener]?.usesSASL == true {
            checkInterNodeAuthentication(on: listener)
        }
        guard securityProtocols.values.contains(where: \.usesSASL) else { return }
        for name in [
            "sasl.login.class", "sasl.client.callback.handler.class",
            "sasl.login.callback.handler.class", "sasl.server.callback.handler.class",
        ] {
            let set = settings.fromFile.filter { $0.key == name || $0.key.hasSuffix(".\(name)") }
            for (key, value) in set.sorted(by: { $0.key < $1.key })
            where !Self.isKnownClass(value) {
                reject(key, allowed: "unset, because Martlet cannot load Java classes")
            }
        }
        // Ignoring a custom validator would admit tokens that it rejects.
        for (key, value) in settings.fromFile.sorted(by: { $0.key < $1.key })
        where key.hasSuffix("sasl.oauthbearer.jwt.validator.class") && !value.isEmpty
            && !value.hasPrefix("org.apache.kafka.common.security.oauthbearer.")
        {
            reject(key, allowed: "unset, because Martlet cannot load Java classes")
        }
    }

    /// Whether `name` is one of Kafka's OAUTHBEARER callback handlers, whose behavior is built into Martlet.
    private static func isKnownClass(_ name: String) -> Bool {
        name.hasPrefix("org.apache.kafka.common.security.")
            && [".OAuthBearerValidatorCallbackHandler", ".OAuthBearerLoginCallbackHandler"]
                .contains(where: name.hasSuffix)
    }

    private mutating func checkMechanisms(of listener: String) {
        let setting = "sasl.enabled.mechanisms"
        let names = settings.mechanismNames(of: listener)
        guard !names.isEmpty else {
            reject(
                setting, allowed: "one or more of \(Self.mechanisms) for the listener \(listener)")
            return
        }
        let unsupported = names.filter { SASLMechanism(name: $0) == nil }
        if unsupported.count == names.count, let name = unsupported.first {
            reject(
                setting,
                allowed: "one or more of \(Self.mechanisms) for the listener \(listener); "
                    + "\(name) is not supported")
            return
        }
        if !unsupported.isEmpty {
            warn(
                setting,
                "The listener \(listener) ignores \(unsupported.joined(separator: ", ")). "
                    + "The supported mechanisms are \(Self.mechanisms).")
        }
        for mechanism in settings.mechanisms(of: listener) {
            switch mechanism {
            case .plain: checkPasswords(of: listener)
            case .scram: continue
            case .oauthBearer: checkTokens(of: listener)
            case .gssapi: checkKeytab(of: listener)
            }
        }
    }

    private func jaasName(_ listener: String, _ mechanism: SASLMechanism) -> String {
        "listener.name.\(listener.lowercased()).\(mechanism.name.lowercased()).sasl.jaas.config"
    }

    /// Returns the JAAS options for a listener and mechanism. On a syntax error, it records an error that hides the
    /// value and returns nil.
    private mutating func options(
        of listener: String, by mechanism: SASLMechanism
    ) -> [Identifier: String]? {
        guard let text = settings.text("sasl.jaas.config", of: listener, by: mechanism) else {
            return [:]
        }
        do throws(LoginModule.ParseError) {
            return try LoginModule(parsing: text).options
        } catch {
            let name = jaasName(listener, mechanism)
            guard !wasRejected(name) else { return nil }
            problems.append(
                ConfigError(
                    name, value: Password.mask,
                    allowed: "org.apache.kafka.common.security.….LoginModule required "
                        + "name=\"value\" …; but \(error)"))
            return nil
        }
    }

    private mutating func checkPasswords(of listener: String) {
        guard let options = options(of: listener, by: .plain) else { return }
        guard !options.keys.contains(where: { $0.hasPrefix("user_") }) else { return }
        reject(
            jaasName(listener, .plain),
            allowed: "org.apache.kafka.common.security.plain.PlainLoginModule required "
                + "user_ann=\"…\"; with the password of each SASL/PLAIN user")
    }

    private mutating func checkKeytab(of listener: String) {
        guard let options = options(of: listener, by: .gssapi),
            !KerberosLogin(options: options).usesKeytab
        else { return }
        let setting = "sasl.enabled.mechanisms"
        guard settings.text(setting, of: listener) != "GSSAPI" || !options.isEmpty else {
            return reject(
                setting,
                allowed: "one or more of \(Self.mechanisms) for the listener \(listener). GSSAPI, "
                    + "the default, needs a keytab in \(jaasName(listener, .gssapi))")
        }
        reject(
            jaasName(listener, .gssapi),
            allowed: "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true "
                + "keyTab=\"…\" principal=\"kafka/host@REALM\";")
    }

    private mutating func checkTokens(of listener: String) {
        func value(_ name: String) -> String {
            settings.text("sasl.oauthbearer.\(name)", of: listener, by: .oauthBearer) ?? ""
        }
        let keys = value("jwks.endpoint.url")
        guard !keys.isEmpty else {
            let options = options(of: listener, by: .oauthBearer)
            guard options?.keys.contains(where: { $0.hasPrefix("unsecured") }) == false else {
                return
            }
            reject(
                "sasl.oauthbearer.jwks.endpoint.url",
                allowed: "the URL of the token issuer's JWKS for the listener "
                    + "\(listener); or, for development, an option unsecuredValidator… in "
                    + jaasName(listener, .oauthBearer))
            return
        }
        if !keys.hasPrefix("file:///"), !keys.isHTTPURL {
            reject("sasl.oauthbearer.jwks.endpoint.url", allowed: Self.urlSchemes)
        }
        if value("expected.issuer").isEmpty, value("allow.unverified.issuer") != "true" {
            reject(
                "sasl.oauthbearer.expected.issuer",
                allowed: "set for OAUTHBEARER, unless sasl.oauthbearer.allow.unverified.issuer is "
                    + "true")
        }
        if value("expected.audience").isEmpty, value("allow.unverified.audience") != "true" {
            reject(
                "sasl.oauthbearer.expected.audience",
                allowed: "set for OAUTHBEARER, unless "
                    + "sasl.oauthbearer.allow.unverified.audience is true")
        }
    }

    // MARK: Inter-node authentication

    private func interNodeMechanismSetting(on listener: String) -> String {
        isControllerListener(listener)
            ? "sasl.mechanism.controller.protocol" : "sasl.mechanism.inter.broker.protocol"
    }

    private mutating func checkInterNodeAuthentication(on listener: String) {
        let setting = interNodeMechanismSetting(on: listener)
        let name = settings.text(setting) ?? ""
        guard let mechanism = SASLMechanism(name: name) else {
            reject(
                setting,
                allowed: "one of \(Self.mechanisms) for inter-node authentication on the listener "
                    + "\(listener); \(name) is not supported")
            return
        }
        if mechanism == .gssapi, settings.text("sasl.jaas.config", of: listener, by: .gssapi) == nil
        {
            return reject(
                setting,
                allowed: "one of \(Self.mechanisms) for the listener \(listener). GSSAPI, the "
                    + "default, needs a keytab in \(jaasName(listener, .gssapi))")
        }
        let isBound = listeners.contains { $0.listener == listener }
        guard !wasRejected("sasl.enabled.mechanisms") else { return }
        if isBound, !settings.mechanisms(of: listener).contains(mechanism) {
            reject(
                setting,
                allowed: "one of sasl.enabled.mechanisms of the listener \(listener)")
            return
        }
        guard let options = options(of: listener, by: mechanism) else { return }
        do throws(ConfigError) {
            guard try settings.externalLogin(of: listener, by: mechanism) == nil else { return }
        } catch {
            let isJAAS = error.name == "sasl.jaas.config"
            let name = isJAAS ? jaasName(listener, mechanism) : error.name
            guard !wasRejected(name) else { return }
            return problems.append(ConfigError(name, value: error.value, allowed: error.allowed))
        }
        guard mechanism != .oauthBearer else { return checkInterNodeToken(on: listener, options) }
        for option in ["username", "password"]
        where options[Identifier(option), default: ""].isEmpty {
            reject(
                jaasName(listener, mechanism),
                allowed:
                    "an entry with \(option)=\"…\", which this node uses to authenticate to other nodes"
            )
            return
        }
    }

    private mutating func checkInterNodeToken(on listener: String, _ options: [Identifier: String])
    {
        let setting = "sasl.oauthbearer.token.endpoint.url"
        let source = settings.text(setting, of: listener, by: .oauthBearer) ?? ""
        guard !source.hasPrefix("file:///") else { return }
        guard source.isEmpty, !options["unsecuredLoginStringClaim_sub", default: ""].isEmpty else {
            reject(
                setting,
                allowed: "\(Self.urlSchemes) for this node's token on the listener "
                    + "\(listener)")
            return
        }
    }

    /// Returns the user name with which this node authenticates to other nodes. Returns nil if the configuration does
    /// not contain the name, as with an issued OAUTHBEARER token.
    func interNodeUser(on listener: String) -> String? {
        guard
            let mechanism = settings.text(interNodeMechanismSetting(on: listener)).flatMap({
                SASLMechanism(name: $0)
            })
        else { return nil }
        let options = settings.loginOptions(of: listener, by: mechanism)
        return options?[mechanism == .oauthBearer ? "unsecuredLoginStringClaim_sub" : "username"]
    }
}

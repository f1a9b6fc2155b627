internal import Configuration
internal import Model
internal import Ports
internal import SASL
internal import Telemetry

/// The SASL configuration of this node for inbound and outbound connections, by listener name.
public final class NodeAuthConfig: Sendable {
    /// The SASL server configuration of one listener.
    public struct ListenerAuthConfig: Sendable {
        public let saslSettings: SASLListenerConfig
        /// The keys for verifying OAuth tokens. Nil if the listener does not accept signed tokens.
        public private(set) var keys: (any JWKSSource)?
        /// The keytab and mapping rules. Nil if the listener does not enable GSSAPI.
        public private(set) var kerberos: KerberosServerConfig?
        /// The reason why the JWKS source or the keytab is unusable, or nil if both are usable.
        private(set) var loadError: String?

        /// Reads the listener's settings, its JWKS file and its keytab. May block on disk I/O.
        init(
            _ settings: BrokerSettings, listener: String, _ world: NodeEnvironment, _ log: Log,
            replacing previous: ListenerAuthConfig?
        ) {
            saslSettings = SASLListenerConfig(settings, listener: listener)
            let url = settings.jwksURL(of: listener) ?? ""
            if let path = BrokerSettings.path(ofURL: url) {
                let file = JWKSFile(path, world.fileSystem, log)
                (keys, loadError) = (file, file.loadError)
            }
            do throws(LoginError) {
                if url.isHTTPURL {
                    keys = try JWKSEndpoint(
                        url: url, settings, listener: listener, world, log,
                        replacing: previous?.keys as? JWKSEndpoint)
                }
                if saslSettings.mechanisms.contains(.gssapi) {
                    kerberos = try KerberosServerConfig(settings, listener: listener, world)
                }
            } catch {
                loadError = error.description
            }
        }
    }

    private let inbound: [String: ListenerAuthConfig]
    private let outbound: [String: SASLClientConfig]
    /// The maximum size in bytes of a request from an unauthenticated client.
    public let requestMaxBytes: Int
    /// The delay before the response to a failed authentication (KIP-306).
    public let failedAuthenticationDelay: Duration

    /// - Parameter previous: The settings before a dynamic change.
    init(
        _ configuration: NodeConfiguration, _ world: NodeEnvironment, _ log: Log,
        replacing previous: NodeAuthConfig? = nil
    ) {
        let settings = configuration.settings
        var inbound: [String: ListenerAuthConfig] = [:]
        var outbound: [String: SASLClientConfig] = [:]
        for listener in configuration.brokerListeners + configuration.controllerListeners
        where listener.securityProtocol.usesSASL {
            let name = listener.listener
            inbound[name] = ListenerAuthConfig(
                settings, listener: name, world, log, replacing: previous?.inbound[name])
        }
        for listener in configuration.nodeListeners
        where configuration.securityProtocols[listener]?.usesSASL == true {
            outbound[listener] = SASLClientConfig(configuration, listener: listener, world, log)
        }
        self.inbound = inbound
        self.outbound = outbound
        let receiveMax = settings.int("sasl.server.max.receive.size")
        requestMaxBytes = receiveMax == -1 ? .max : max(receiveMax, 0)
        failedAuthenticationDelay = configuration.failedAuthenticationDelay
    }

    /// Returns the SASL server configuration of `listener`, or nil if it does not use SASL.
    public func serverConfig(of listener: String) -> ListenerAuthConfig? { inbound[listener] }

    /// Returns the SASL client configuration for connecting to `listener` on other nodes, or nil if it does not use
    /// SASL.
    func clientConfig(on listener: String) -> SASLClientConfig? { outbound[listener] }

    /// True if any listener enables SCRAM, whose credentials are stored in the metadata log.
    public var needsCredentials: Bool {
        inbound.values.contains { authConfig in
            authConfig.saslSettings.mechanisms.contains {
                if case .scram = $0 { true } else { false }
            }
        }
    }

    /// The error of the first listener whose keys, keytab or token endpoint are unusable, or nil if there is none.
    public var loadError: String? {
        for (listener, authConfig) in inbound.sorted(by: { $0.key < $1.key }) {
            if let loadError = authConfig.loadError {
                return "listener \(listener): \(loadError)"
            }
        }
        for (listener, login) in outbound.sorted(by: { $0.key < $1.key }) {
            do throws(LoginError) {
                try login.checkTokenEndpoint()
            } catch {
                return "listener \(listener): \(error)"
            }
        }
        return nil
    }
}

extension SASLListenerConfig {
    /// Reads the SASL settings of `listener` from the broker configuration.
    fileprivate init(_ settings: BrokerSettings, listener: String) {
        let mechanisms = settings.mechanisms(of: listener)
        var sessionMax: [SASLMechanism: Duration] = [:]
        for mechanism in mechanisms {
            let text = settings.text("connections.max.reauth.ms", of: listener, by: mechanism)
            guard let length = text.flatMap({ Int64($0) }), length > 0 else { continue }
            sessionMax[mechanism] = .milliseconds(length)
        }
        self.init(
            mechanisms: mechanisms, passwords: settings.passwords(of: listener),
            tokens: JWTValidationRules(settings, listener: listener), sessionLifetimeMax: sessionMax
        )
    }
}

extension JWTValidationRules {
    fileprivate init(_ settings: BrokerSettings, listener: String) {
        self.init()
        func value(_ name: String) -> String? {
            let text = settings.text(
                "sasl.oauthbearer.\(name)", of: listener, by: .oauthBearer)
            return text?.isEmpty == false ? text : nil
        }
        guard value("jwks.endpoint.url") != nil else {
            let options = settings.loginOptions(of: listener, by: .oauthBearer) ?? [:]
            allowsUnsignedTokens = true
            let skew = options["unsecuredValidatorAllowableClockSkewMs"].flatMap { Int64($0) } ?? 0
            clockSkew = .milliseconds(max(skew, 0))
            subjectClaim = options["unsecuredValidatorPrincipalClaimName"] ?? subjectClaim
            scopeClaim = options["unsecuredValidatorScopeClaimName"] ?? scopeClaim
            scopes = (options["unsecuredValidatorRequiredScope"] ?? "").split(separator: " ")
                .map { Identifier(String($0)) }
            return
        }
        if value("allow.unverified.issuer") != "true" {
            issuer = value("expected.issuer").map(Identifier.init)
        }
        if value("allow.unverified.audience") != "true" {
            audiences = SettingKind.entries(value("expected.audience") ?? "").map(Identifier.init)
        }
        clockSkew = .seconds(value("clock.skew.seconds").flatMap { Int64($0) } ?? 30)
        subjectClaim = value("sub.claim.name") ?? subjectClaim
        scopeClaim = value("scope.claim.name") ?? scopeClaim
    }
}

extension BrokerSettings {
    /// Returns the URL of the listener's JWKS, or nil if it does not verify signed OAuth tokens.
    fileprivate func jwksURL(of listener: String) -> String? {
        guard mechanisms(of: listener).contains(.oauthBearer) else { return nil }
        return text("sasl.oauthbearer.jwks.endpoint.url", of: listener, by: .oauthBearer)
    }

    /// Returns the path of a `file:///` URL, or nil for any other URL.
    static func path(ofURL url: String) -> String? {
        url.hasPrefix("file:///") ? String(url.dropFirst("file://".count)) : nil
    }
}

internal import Configuration
internal import Model
internal import Ports
internal import SASL
package import Security
internal import Telemetry

/// The SASL configuration of this node for inbound and outbound connections, by listener name.
package final class NodeLogins: Sendable {
    /// The SASL server configuration of one listener.
    package struct Door: Sendable {
        package let terms: LoginTerms
        /// The JWKS file for verifying OAuth tokens. Nil if the listener does not accept signed tokens.
        package let keys: WebKeyFile?
    }

    private let doors: [String: Door]
    private let own: [String: NodeLogin]
    /// The maximum size in bytes of a request from an unauthenticated client.
    package let requestMaxBytes: Int
    /// The delay before the response to a failed authentication (KIP-306).
    package let refusalDelay: Duration

    init(_ configuration: NodeConfiguration, _ world: World, _ log: Log) {
        let settings = configuration.settings
        var doors: [String: Door] = [:]
        var own: [String: NodeLogin] = [:]
        for listener in configuration.brokerListeners + configuration.controllerListeners
        where listener.securityProtocol.hasLogins {
            let name = listener.listener
            let keys = settings.tokenKeyPath(of: name).map { WebKeyFile($0, world.fileSystem, log) }
            doors[name] = Door(terms: LoginTerms(settings, listener: name), keys: keys)
        }
        for listener in configuration.nodeListeners
        where configuration.securityProtocols[listener]?.hasLogins == true {
            own[listener] = NodeLogin(configuration, listener: listener, world, log)
        }
        self.doors = doors
        self.own = own
        requestMaxBytes = settings.int("sasl.server.max.receive.size")
        refusalDelay = configuration.loginRefusalDelay
    }

    /// Returns the SASL server configuration of `listener`, or nil if it does not use SASL.
    package func door(of listener: String) -> Door? { doors[listener] }

    /// Returns the SASL client configuration for connecting to `listener` on other nodes, or nil if it does not use
    /// SASL.
    func own(on listener: String) -> NodeLogin? { own[listener] }

    /// True if any listener enables SCRAM, whose credentials are stored in the metadata log.
    package var needsCredentials: Bool {
        doors.values.contains { door in
            door.terms.mechanisms.contains { if case .scram = $0 { true } else { false } }
        }
    }

    /// The error of the first listener whose JWKS file cannot be loaded, or nil if there is none.
    package var trouble: String? {
        for (listener, door) in doors.sorted(by: { $0.key < $1.key }) {
            if let trouble = door.keys?.trouble { return "listener \(listener): \(trouble)" }
        }
        return nil
    }
}

extension LoginTerms {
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
            tokens: TokenRules(settings, listener: listener), sessionMax: sessionMax)
    }
}

extension TokenRules {
    fileprivate init(_ settings: BrokerSettings, listener: String) {
        self.init()
        func value(_ name: String) -> String? {
            let text = settings.text(
                "sasl.oauthbearer.\(name)", of: listener, by: .oauthBearer)
            return text?.isEmpty == false ? text : nil
        }
        guard value("jwks.endpoint.url") != nil else {
            let options = settings.loginOptions(of: listener, by: .oauthBearer) ?? [:]
            isUnsigned = true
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
    /// Returns the path of the listener's JWKS file, or nil if it does not verify signed OAuth tokens.
    fileprivate func tokenKeyPath(of listener: String) -> String? {
        guard mechanisms(of: listener).contains(.oauthBearer) else { return nil }
        return text("sasl.oauthbearer.jwks.endpoint.url", of: listener, by: .oauthBearer)
            .flatMap { Self.path(ofURL: $0) }
    }

    /// Returns the path of a `file:///` URL, or nil for any other URL.
    static func path(ofURL url: String) -> String? {
        url.hasPrefix("file:///") ? String(url.dropFirst("file://".count)) : nil
    }
}

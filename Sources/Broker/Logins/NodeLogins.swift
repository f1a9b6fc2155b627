internal import Configuration
internal import Model
internal import Ports
internal import SASL
internal import Security
internal import Telemetry

/// Who logs in at this node, and how this node logs in at others, by the name of the listener.
final class NodeLogins: Sendable {
    /// How clients log in to a listener of this node.
    struct Door: Sendable {
        let terms: LoginTerms
        /// Nil where no signed tokens are taken.
        let keys: WebKeyFile?
    }

    private let doors: [String: Door]
    private let own: [String: NodeLogin]
    /// The largest request before a client is logged in.
    let requestMaxBytes: Int
    /// How long a client that was refused waits for the answer (KIP-306).
    let refusalDelay: Duration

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

    /// How clients log in to a listener; nil if they do not.
    func door(of listener: String) -> Door? { doors[listener] }

    /// How this node logs in on others' listeners of that name; nil if nobody asks who it is.
    func own(on listener: String) -> NodeLogin? { own[listener] }

    /// Whether anybody logs in by a password that is kept in the metadata.
    var needsCredentials: Bool {
        doors.values.contains { door in
            door.terms.mechanisms.contains { if case .scram = $0 { true } else { false } }
        }
    }

    /// What keeps everybody out; nil if nothing does.
    var trouble: String? {
        for (listener, door) in doors.sorted(by: { $0.key < $1.key }) {
            if let trouble = door.keys?.trouble { return "listener \(listener): \(trouble)" }
        }
        return nil
    }
}

extension LoginTerms {
    /// What `server.properties` says of a listener.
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
    /// The file with the keys that tokens are signed with.
    fileprivate func tokenKeyPath(of listener: String) -> String? {
        guard mechanisms(of: listener).contains(.oauthBearer) else { return nil }
        return text("sasl.oauthbearer.jwks.endpoint.url", of: listener, by: .oauthBearer)
            .flatMap { Self.path(ofURL: $0) }
    }

    /// Where `file:///…` points to.
    static func path(ofURL url: String) -> String? {
        url.hasPrefix("file:///") ? String(url.dropFirst("file://".count)) : nil
    }
}

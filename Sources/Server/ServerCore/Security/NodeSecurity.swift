public import Configuration
internal import Health
internal import Metadata
public import Model
public import Ports
public import Telemetry
internal import WireMessages

/// The node's TLS contexts and principal mappings, by listener name. A context serves both inbound connections to the
/// listener and outbound connections to other nodes' listeners of the same name.
public final class NodeSecurity: Sendable {
    private let configuration: NodeConfiguration
    private let contexts: [String: any TLSContext]
    private let acceptances: [String: TLSAcceptance]
    private let mappings: [String: SSLPrincipalMapper]
    private let log: Log

    /// Reads the keys and certificates of all encrypted listeners.
    ///
    /// - Parameter previous: The settings before a dynamic change. A listener that already exists keeps its TLS
    ///   context, because its socket and the outbound connections refer to it. `reloadContexts` updates that context.
    public init(
        _ configuration: NodeConfiguration, _ transport: any Transport, log: Log,
        reusing previous: NodeSecurity? = nil
    ) throws(StartError) {
        var contexts: [String: any TLSContext] = [:]
        var acceptances: [String: TLSAcceptance] = [:]
        var mappings: [String: SSLPrincipalMapper] = [:]
        for (listener, security) in configuration.securityProtocols.sorted(by: { $0.key < $1.key })
        where security.isEncrypted {
            do {
                let settings = try configuration.tlsSettings(of: listener)
                let existing = previous?.contexts[listener]
                let context = try existing ?? transport.makeTLSContext(settings)
                let acceptance = previous?.acceptances[listener] ?? TLSAcceptance()
                (contexts[listener], acceptances[listener]) = (context, acceptance)
                if existing == nil {
                    Self.logIgnored(configuration.settings, context, listener, log)
                    context.watchStores { Self.recordReload($0, listener, acceptance, log) }
                }
                if configuration.ignoresClientAuth(on: listener, configuration.settings) {
                    let warning: String =
                        "ssl.client.auth applies only to SSL listeners. To request client "
                        + "certificates on this SASL_SSL listener, set "
                        + "listener.name.\(listener.lowercased()).ssl.client.auth."
                    log.warn("configuration", ["listener": listener, "warning": warning])
                }
                mappings[listener] = try SSLPrincipalMapper(
                    configuration.settings.text("ssl.principal.mapping.rules", of: listener) ?? "")
            } catch {
                throw StartError("listener \(listener): \(error)")
            }
        }
        self.configuration = configuration
        self.contexts = contexts
        self.acceptances = acceptances
        self.mappings = mappings
        self.log = log
        if previous == nil { checkCertificatePrincipals() }
    }

    private static func logIgnored(
        _ settings: BrokerSettings, _ context: any TLSContext, _ listener: String, _ log: Log
    ) {
        let versions = TLSSettings.warnings { settings.text($0, of: listener) }
        for warning in versions + context.warnings {
            log.warn("configuration", ["listener": listener, "warning": warning])
        }
    }

    /// Returns the listener's TLS context, or nil for a plaintext listener.
    public func tls(of listener: String) -> (any TLSContext)? { contexts[listener] }

    /// Returns the object that tracks whether a client has connected with the listener's current TLS settings, or nil
    /// for a plaintext listener.
    package func tlsAcceptance(of listener: String) -> TLSAcceptance? { acceptances[listener] }

    // MARK: Principals

    /// Maps a certificate subject to a principal such as `User:ann`. A nil subject maps to the anonymous principal.
    /// Returns nil if no mapping rule matches.
    public func principal(ofSubject subject: String?, by listener: String) -> Identifier? {
        guard let subject else { return AclBinding.anonymous }
        return mappings[listener]?.name(for: subject).map { "User:\($0)" }
    }

    /// Logs a warning if `super.users` lacks the principal of the node's certificate. The configuration checks the
    /// node's other principals itself, but does not read certificates.
    private func checkCertificatePrincipals() {
        for listener in configuration.nodeListeners {
            guard configuration.securityProtocols[listener] == .ssl,
                let subject = contexts[listener]?.subject,
                configuration.settings.text("ssl.client.auth", of: listener) != "none",
                let own = principal(ofSubject: subject, by: listener),
                let warning = configuration.settings.superUserWarning(for: own, on: listener)
            else { continue }
            log.warn("configuration", ["listener": listener, "warning": "super.users \(warning)"])
        }
    }

    // MARK: Certificate reloading

    /// Applies this configuration to all TLS contexts and reloads their key and trust stores (KIP-226). If that fails,
    /// the listener logs an error and keeps its previous configuration.
    func reloadContexts() {
        let (settings, log) = (configuration.settings, log)
        for (listener, context) in contexts.sorted(by: { $0.key < $1.key }) {
            do throws(ConfigError) {
                let wanted = try configuration.tlsSettings(of: listener, settings)
                let acceptance = acceptances[listener]
                context.reload(wanted, validateOnly: false) { outcome in
                    Self.recordReload(outcome, listener, acceptance, log)
                    if outcome == .reloaded { Self.logIgnored(settings, context, listener, log) }
                }
            } catch {
                Self.logReloadFailure(error, listener, log)
            }
        }
    }

    private static func recordReload(
        _ result: TLSReloadResult, _ listener: String, _ acceptance: TLSAcceptance?, _ log: Log
    ) {
        switch result {
        case .unchanged: break
        case .reloaded:
            acceptance?.settingsReloaded()
            log.info("certificatesReloaded", ["listener": listener])
        case .rejected(let error): logReloadFailure(error, listener, log)
        }
    }

    private static func logReloadFailure(_ problem: any Error, _ listener: String, _ log: Log) {
        log.error("certificateReloadFailed", ["listener": listener, "cause": "\(problem)"])
    }

    /// Checks that `reloadContexts` would succeed, without changing anything. `done` receives the error or nil, on any
    /// thread.
    func validateReload(done: @escaping @Sendable (String?) -> Void) {
        let settings = configuration.settings
        var validations: [PendingValidation] = []
        do throws(ConfigError) {
            for (listener, context) in contexts.sorted(by: { $0.key < $1.key }) {
                let wanted = try configuration.tlsSettings(of: listener, settings)
                validations.append(
                    PendingValidation(listener: listener, context: context, settings: wanted))
            }
        } catch {
            return done("\(error)")
        }
        Self.runValidations(validations[...], done)
    }

    private struct PendingValidation: Sendable {
        let listener: String
        let context: any TLSContext
        let settings: TLSSettings
    }

    private static func runValidations(
        _ validations: ArraySlice<PendingValidation>, _ done: @escaping @Sendable (String?) -> Void
    ) {
        guard let validation = validations.first else { return done(nil) }
        validation.context.reload(validation.settings, validateOnly: true) { outcome in
            guard case .rejected(let error) = outcome else {
                return runValidations(validations.dropFirst(), done)
            }
            done("listener \(validation.listener): \(error)")
        }
    }
}

/// The TLS, authentication and identity checks for this node's outbound connections to one listener.
public struct PeerSecurity: Sendable {
    /// The TLS context, or nil for plaintext.
    let tls: (any TLSContext)?
    /// The current SASL login, or nil if the listener does not use SASL. Dynamic configs can change it.
    var login: SASLClientConfig? { currentLogin() }
    private let currentLogin: @Sendable () -> SASLClientConfig?
    private let log: Log?
    /// The cluster ID that the peer must report, or nil to accept any. The same applies to `nodeID`.
    private let clusterID: String?
    private var nodeID: BrokerID?

    init(
        tls: (any TLSContext)? = nil, login: @escaping @Sendable () -> SASLClientConfig? = { nil },
        log: Log? = nil,
        clusterID: String? = nil
    ) {
        self.clusterID = clusterID
        self.tls = tls
        currentLogin = login
        self.log = log
    }

    public static let none = PeerSecurity()

    /// Returns a copy that accepts only the node `id` as the peer.
    public func withExpectedNodeID(_ id: BrokerID) -> PeerSecurity {
        var copy = self
        copy.nodeID = id
        return copy
    }

    /// Returns and logs the mismatch if a connection reached another node or cluster than the expected one.
    func verify(_ identity: NodeIdentity?, host: String, port: UInt16) -> NodeIdentity.Mismatch? {
        guard let mismatch = identity?.mismatch(nodeID: nodeID, clusterID: clusterID) else {
            return nil
        }
        let address = HostAndPort(host: host, port: port).description
        log?.write(
            .warn, "wrongPeer", peer: address,
            [
                "peer": address, "cause": mismatch.description,
                "effect": "The node reconnects.",
                "remedy": Remedy.checkPeerAddresses,
            ])
        return mismatch
    }

    /// Logs a connection that closed because of a security failure. Callers retry silently, so no other message
    /// explains why the nodes cannot connect.
    func logSecurityFailure(_ reason: CloseReason, to host: String) {
        guard case .failed(let error) = reason, error.kind == .insecure else { return }
        log?.write(
            .warn, "peerTLSFailed", peer: host, ["peer": error.address, "cause": error.reason])
    }
}

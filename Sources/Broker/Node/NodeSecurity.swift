internal import Configuration
internal import Model
internal import Ports
internal import Security
internal import Telemetry
internal import WireMessages

/// What protects a node's connections, by the name of the listener: those to its own listeners, and its own to other
/// nodes' listeners of that name.
final class NodeSecurity: Sendable {
    private let configuration: NodeConfiguration
    private let contexts: [String: any TLSContext]
    private let mappings: [String: PrincipalMapping]
    private let log: Log

    /// Reads the keys and certificates of all encrypted listeners.
    init(
        _ configuration: NodeConfiguration, _ transport: any Transport, log: Log
    ) throws(StartError) {
        var contexts: [String: any TLSContext] = [:]
        var mappings: [String: PrincipalMapping] = [:]
        for (listener, security) in configuration.securityProtocols.sorted(by: { $0.key < $1.key })
        where security.isEncrypted {
            do {
                let settings = try configuration.tlsSettings(of: listener)
                let context = try transport.makeTLSContext(settings)
                contexts[listener] = context
                Self.logIgnored(configuration.settings, context, listener, log)
                mappings[listener] = try PrincipalMapping(
                    configuration.settings.text("ssl.principal.mapping.rules", of: listener) ?? "")
            } catch {
                throw StartError("listener \(listener): \(error)")
            }
        }
        self.configuration = configuration
        self.contexts = contexts
        self.mappings = mappings
        self.log = log
        try checkOwnRights()
    }

    private static func logIgnored(
        _ settings: BrokerSettings, _ context: any TLSContext, _ listener: String, _ log: Log
    ) {
        let versions = TLSSettings.warnings { settings.text($0, of: listener) }
        for warning in versions + context.warnings {
            log.warn("configuration", ["listener": listener, "warning": warning])
        }
    }

    /// Encrypts the streams of a listener; nil where they are plaintext.
    func tls(of listener: String) -> (any TLSContext)? { contexts[listener] }

    // MARK: Principals

    /// Who somebody is whose certificate has this subject, nil without one, as `User:ann`. Nil where no rule says so.
    func principal(ofSubject subject: String?, by listener: String) -> Identifier? {
        guard let subject else { return AccessRule.anonymous }
        return mappings[listener]?.name(for: subject).map { "User:\($0)" }
    }

    /// Nodes without rights among themselves are no cluster, and nothing would say why.
    private func checkOwnRights() throws(StartError) {
        guard let terms = configuration.authorization, !terms.allowsWhatNoRuleNames else { return }
        for listener in [configuration.interBrokerListener] + configuration.controllerListenerNames
        {
            guard configuration.securityProtocols[listener] == .ssl,
                let subject = contexts[listener]?.subject,
                configuration.settings.text("ssl.client.auth", of: listener) != "none",
                let own = principal(ofSubject: subject, by: listener),
                !terms.superUsers.contains(own)
            else { continue }
            throw StartError(
                "super.users must name \(own), which is who this node is to others by the listener "
                    + "\(listener); or set allow.everyone.if.no.acl.found=true")
        }
    }

    // MARK: Renewal

    /// Has all listeners go on with `settings`, and with the stores as they are now (KIP-226). What cannot be used is
    /// told, and the listener goes on as before.
    func settingsChanged(_ settings: BrokerSettings) {
        let log = log
        for (listener, context) in contexts.sorted(by: { $0.key < $1.key }) {
            do throws(SettingProblem) {
                let wanted = try configuration.tlsSettings(of: listener, settings)
                context.renew(wanted, isTrial: false) { outcome in
                    switch outcome {
                    case .unchanged: break
                    case .renewed:
                        log.info("certificatesRenewed", ["listener": listener])
                        Self.logIgnored(settings, context, listener, log)
                    case .refused(let error): Self.tell(error, listener, log)
                    }
                }
            } catch {
                Self.tell(error, listener, log)
            }
        }
    }

    private static func tell(_ problem: any Error, _ listener: String, _ log: Log) {
        log.error("certificatesNotRenewed", ["listener": listener, "cause": "\(problem)"])
    }

    /// Whether all listeners could go on with `settings`. `done` hears why not, on some thread.
    func check(_ settings: BrokerSettings, done: @escaping @Sendable (String?) -> Void) {
        var trials: [Trial] = []
        do throws(SettingProblem) {
            for (listener, context) in contexts.sorted(by: { $0.key < $1.key }) {
                let wanted = try configuration.tlsSettings(of: listener, settings)
                trials.append(Trial(listener: listener, context: context, settings: wanted))
            }
        } catch {
            return done("\(error)")
        }
        Self.make(trials[...], done)
    }

    private struct Trial: Sendable {
        let listener: String
        let context: any TLSContext
        let settings: TLSSettings
    }

    private static func make(
        _ trials: ArraySlice<Trial>, _ done: @escaping @Sendable (String?) -> Void
    ) {
        guard let trial = trials.first else { return done(nil) }
        trial.context.renew(trial.settings, isTrial: true) { outcome in
            guard case .refused(let error) = outcome else { return make(trials.dropFirst(), done) }
            done("listener \(trial.listener): \(error)")
        }
    }
}

/// What this node's connections to others by one listener need before requests may go out.
struct PeerSecurity: Sendable {
    /// Encrypts the stream; nil for plaintext.
    let tls: (any TLSContext)?
    /// Logs in; nil where nobody asks who comes.
    let login: NodeLogin?
    private let log: Log?
    /// The identity that the peer must report. Nil matches any value.
    private let clusterID: String?
    private var nodeID: BrokerID?

    init(
        tls: (any TLSContext)? = nil, login: NodeLogin? = nil, log: Log? = nil,
        clusterID: String? = nil
    ) {
        self.clusterID = clusterID
        self.tls = tls
        self.login = login
        self.log = log
    }

    static let none = PeerSecurity()

    /// Returns a copy that accepts only the node `id` as the peer.
    func expecting(_ id: BrokerID) -> PeerSecurity {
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
                "remedy": "The node reconnects. If this persists, check DNS, "
                    + "advertised.listeners and controller.quorum.voters.",
            ])
        return mismatch
    }

    /// A connection has ended: whoever asks by it tries again and again, so that nobody else would say why nodes do not
    /// find together.
    func ended(_ reason: CloseReason, to host: String) {
        guard case .failed(let error) = reason, error.kind == .insecure else { return }
        log?.write(
            .warn, "peerRefused", peer: host, ["peer": error.address, "cause": error.reason])
    }
}

extension Node {
    /// For connections to other brokers.
    var securityAmongBrokers: PeerSecurity {
        peerSecurity(by: configuration.interBrokerListener)
    }

    /// For connections to controllers.
    var securityToControllers: PeerSecurity {
        peerSecurity(by: configuration.controllerListenerNames.first ?? "")
    }

    private func peerSecurity(by listener: String) -> PeerSecurity {
        PeerSecurity(
            tls: security.tls(of: listener), login: logins.own(on: listener), log: log,
            clusterID: clusterID)
    }
}

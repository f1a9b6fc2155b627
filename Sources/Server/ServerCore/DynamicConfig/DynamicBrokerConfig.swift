public import Configuration
internal import Health
public import Metadata
public import Model
public import Ports
internal import Synchronization
internal import Telemetry

/// The component that applies the dynamic broker configs (KIP-226) that affect the whole node, like Kafka's
/// `DynamicBrokerConfig`. It manages:
///
/// - The values of config provider variables.
/// - The listeners, with their TLS and SASL settings.
/// - The connection limits.
///
/// Each of the broker's shards applies the other dynamic configs itself. Any event loop may read from this object, but
/// only one change may be applied at a time.
///
/// Listener, TLS and SASL configs are applied together or not at all. If they are invalid, the node logs an error and
/// keeps their previous values. The other configs still apply. See docs/design/security.md.
public final class DynamicBrokerConfig: Sendable {
    private struct State {
        var configs = DynamicConfigs()
        /// The substituted text of each value in `configs` that has a variable.
        var resolved: [String: String] = [:]
        var listeners: ListenerSettings
        /// The new values of the TLS and SASL settings whose secret files have changed since startup. A secret file is
        /// a separate file from which a setting in `server.properties` reads its value, such as a password.
        var renewedSecrets: [String: String] = [:]
    }

    /// The configuration from `server.properties`.
    let base: NodeConfiguration
    let world: NodeEnvironment
    let resolver: PropertyResolver
    let log: Log
    let connections: ConnectionLimiter
    private let baseAddresses: [String: [String]]
    private let state: Mutex<State>
    private let applier: BackgroundWorker
    /// The thread for validation. It is separate so that a request that names an unreadable file cannot delay metadata.
    let validator: BackgroundWorker

    init(
        _ configuration: NodeConfiguration, world: NodeEnvironment, security: NodeSecurity,
        resolver: @escaping PropertyResolver, log: Log
    ) {
        base = configuration
        self.world = world
        self.resolver = resolver
        self.log = log
        baseAddresses = ConnectionLimiter.overrideAddresses(
            configuration.settings, world.transport, log)
        connections = ConnectionLimiter(configuration.settings, addresses: baseAddresses)
        let listeners = ListenerSettings(
            configuration: configuration, security: security,
            authConfig: NodeAuthConfig(configuration, world, log))
        state = Mutex(State(listeners: listeners))
        applier = BackgroundWorker(world.fileSystem, directory: configuration.metadataDirectory)
        validator = BackgroundWorker(world.fileSystem, directory: configuration.metadataDirectory)
    }

    var listenerSettings: ListenerSettings { state.withLock { $0.listeners } }

    /// Returns the node's settings with `configs` applied, and the configs that were left out because they are invalid.
    /// Variables have the values from the last change that was applied. Does not block.
    public func settings(with configs: DynamicConfigs) -> (
        settings: BrokerSettings, problems: [ConfigError]
    ) {
        var settings = base.settings
        let problems = settings.replaceDynamic(configs, resolved: state.withLock { $0.resolved })
        settings.clampDynamicValues()
        return (settings, problems)
    }

    /// Returns the node's settings with `configs` applied. Logs the stored values that validation would reject, which
    /// another version or a Kafka controller may have written.
    ///
    /// - Parameter reported: The names of the configs whose problems have already been logged.
    private func settingsReportingProblems(
        with configs: DynamicConfigs, except reported: [String] = []
    ) -> BrokerSettings {
        let (settings, invalid) = settings(with: configs)
        let conflicts = settings.conflicts(addedSince: base.settings).map(\.error)
        let problems = (invalid + conflicts).filter { !reported.contains($0.name) }
        if !problems.isEmpty {
            log.error(
                "dynamicConfigsInvalid",
                [
                    "cause": configs.message(for: problems),
                    "effect": "The node ignores a value that is out of range. After a rollback, "
                        + "Kafka may ignore all dynamic configs of the broker.",
                    "remedy": Remedy.correctDynamicConfigs,
                ])
        }
        return settings
    }

    // MARK: Applying

    /// Applies `configs` and returns true if that needs no blocking I/O. Otherwise it changes nothing and returns
    /// false, and the caller must use `apply`.
    public func applyWithoutBlocking(_ configs: DynamicConfigs) -> Bool {
        let current = state.withLock { $0 }
        let hasBaseListeners =
            current.listeners.configuration.settings.fromFile == base.settings.fromFile
        guard hasBaseListeners, !configs.needsBlockingIO, !current.configs.needsBlockingIO else {
            return false
        }
        state.withLock { $0.configs = configs }
        connections.setLimits(
            ConnectionLimits(settingsReportingProblems(with: configs), addresses: baseAddresses))
        current.listeners.security.reloadContexts()
        return true
    }

    /// Applies `configs` on a background thread, and then calls `done` on any thread.
    public func apply(
        _ configs: DynamicConfigs, to listeners: any ListenerManager,
        done: @escaping @Sendable () -> Void
    ) {
        applier.perform { [self] in
            guard let next = prepare(configs) else { return done() }
            // A connection must never outlive the security settings of its listener, so close before replacing them.
            listeners.closeListeners(absentFrom: next.configuration) { [self] in
                applier.perform { [self] in
                    install(next)
                    listeners.openListeners(of: next.configuration)
                    done()
                }
            }
        }
    }

    /// Applies the configs from the local metadata log before the event loops start, so that the node connects to the
    /// controllers with its current credentials. New listeners are bound by the first call of `apply`. Blocks on I/O.
    public func applyAtStartup(_ configs: DynamicConfigs, to listeners: any ListenerManager) {
        guard configs.needsBlockingIO, let next = prepare(configs) else { return }
        listeners.closeListeners(absentFrom: next.configuration) {}
        install(next)
    }

    /// Resolves the variables and applies the connection limits. Returns the new listener settings, or nil if they are
    /// invalid.
    private func prepare(_ configs: DynamicConfigs) -> ListenerSettings? {
        let (resolved, problems) = configs.resolveVariables(over: base.settings, by: resolver)
        for problem in problems { log.error("configVariableUnresolved", ["cause": problem]) }
        let inUse = Set(configs.entriesWithVariables.map(\.value))
        state.withLock { state in
            state.configs = configs
            // A variable whose source has become unreadable keeps its last value.
            state.resolved = state.resolved.filter { inUse.contains($0.key) }.merging(resolved) {
                $1
            }
        }
        let settings = settingsReportingProblems(with: configs, except: problems.map(\.name))
        let addresses = ConnectionLimiter.overrideAddresses(settings, world.transport, log)
        connections.setLimits(ConnectionLimits(settings, addresses: addresses))
        do throws(StartError) {
            return try listenerSettings.changed(
                to: listenerConfiguration(settings, configs), world, log)
        } catch {
            log.error(
                "listenerConfigsIgnored",
                [
                    "cause": error.description,
                    "effect": "The node keeps its previous listener, TLS and SASL settings.",
                    "remedy": Remedy.correctDynamicConfigs,
                ])
            return nil
        }
    }

    /// Returns the node's configuration with the dynamic listener configs of `settings`, which derive from `configs`.
    func listenerConfiguration(
        _ settings: BrokerSettings, _ configs: DynamicConfigs
    ) throws(StartError) -> NodeConfiguration {
        do throws(InvalidConfiguration) {
            return try base.applyingListenerConfigs(
                of: settings, renewedSecrets: state.withLock { $0.renewedSecrets })
        } catch {
            throw StartError(configs.message(for: error.problems))
        }
    }

    private func install(_ next: ListenerSettings) {
        state.withLock { $0.listeners = next }
        next.security.reloadContexts()
    }

    // MARK: Secret files

    /// Returns the initial state for detecting changed secret files. Pass it to the first call of `checkSecretFiles`.
    public func makeSecretFileWatch() -> RenewalWatch {
        RenewalWatch(contentHash: state.withLock { $0.renewedSecrets.hashValue })
    }

    /// Checks whether the secret files that are named in `server.properties` have changed. The files are read on a
    /// background thread, and `done` may be called on any thread.
    ///
    /// - Parameter done: Receives two values. `watch` is the state to pass to the next call of this method.
    ///   `areRenewed` is true if the files have new contents that are valid and have stopped changing. These contents
    ///   take effect with the next call of `apply`.
    public func checkSecretFiles(
        with watch: RenewalWatch,
        done: @escaping @Sendable (_ watch: RenewalWatch, _ areRenewed: Bool) -> Void
    ) {
        applier.perform { [self] in
            var watch = watch
            let areRenewed = loadSecretFiles(with: &watch)
            done(watch, areRenewed)
        }
    }

    private func loadSecretFiles(with watch: inout RenewalWatch) -> Bool {
        guard let resolve = world.resolveSecretFiles else { return false }
        let contents = Result { base.renewedSecrets(in: try resolve()) }
        let hash: Int? = if case .success(let secrets) = contents { secrets.hashValue } else { nil }
        guard watch.filesRead(contentHash: hash) else { return false }
        do {
            let renewed = try contents.get()
            try validate(renewedSecrets: renewed)
            let previous = state.withLock { state in
                defer { state.renewedSecrets = renewed }
                return state.renewedSecrets
            }
            watch.loadAttempted(isRejected: false)
            if renewed != previous { log.info("secretFilesReloaded", [:]) }
            return renewed != previous
        } catch {
            watch.loadAttempted(isRejected: true)
            log.error(
                "secretFileReloadFailed",
                ["cause": "\(error)", "effect": "The node keeps its previous secrets."])
            return false
        }
    }

    private func validate(renewedSecrets renewed: [String: String]) throws(StartError) {
        do {
            _ = try base.applyingListenerConfigs(of: base.settings, renewedSecrets: renewed)
        } catch {
            // Report only the names of the settings, because the description of a problem can contain the secret.
            let names = error.problems.map(\.name).joined(separator: ", ")
            throw StartError("The new contents of a secret file are invalid for \(names).")
        }
    }
}

extension DynamicConfigs {
    /// Reads the dynamic configs of `node` from the cluster metadata.
    public init(of node: BrokerID, in image: MetadataImage) {
        self.init(
            clusterDefault: image.dictionary(of: ConfigResource(.broker, "")),
            perBroker: image.dictionary(of: ConfigResource(.broker, Identifier(node: node))))
    }

    /// Returns one message for `problems` that reveals no value from a config provider.
    func message(for problems: [ConfigError]) -> String {
        problems.map { hidingSubstitutedValue(in: $0).description }.joined(separator: "; ")
    }
}

internal import Model
public import TextFormats

extension NodeConfiguration {
    /// Parses and validates a node's configuration. An address without a host is advertised as `hostName`. That
    /// argument is evaluated only if needed and at most once, because it may perform a DNS lookup.
    ///
    /// - Parameter isComplete: Pass false to skip validation of the authentication settings, for callers that need only
    ///   the directories.
    public static func parse(
        _ properties: Properties, hostName: @autoclosure @escaping () -> String,
        isComplete: Bool = true
    ) throws(InvalidConfiguration) -> NodeConfiguration {
        var draft = NodeConfigurationParser(hostName: hostName)
        draft.readSettings(properties)
        draft.readRoles()
        draft.readListeners()
        draft.readQuorum()
        draft.readDirectories()
        draft.checkCrossSettingConstraints()
        if isComplete { draft.checkAuthentication() }
        draft.checkUnsupportedFeatures()
        guard draft.problems.isEmpty else { throw InvalidConfiguration(draft.problems) }
        return NodeConfiguration(draft)
    }

    private init(_ draft: NodeConfigurationParser) {
        nodeID = draft.nodeID
        isBroker = draft.isBroker
        isController = draft.isController
        settings = draft.settings
        brokerListeners = draft.listeners.filter { !draft.isControllerListener($0.listener) }
        controllerListeners = draft.listeners.filter { draft.isControllerListener($0.listener) }
        advertisedListeners = draft.advertised.filter { !draft.isControllerListener($0.listener) }
        advertisedControllerListeners = draft.advertised.filter {
            draft.isControllerListener($0.listener)
        }
        interBrokerListener = draft.interBrokerListener
        controllerListenerNames = draft.controllerListenerNames
        securityProtocols = draft.securityProtocols
        staticVoters = draft.voters.sorted { $0.id < $1.id }
        bootstrapServers = draft.bootstrapServers
        logDirectories = draft.logDirectories
        metadataDirectory = draft.metadataDirectory
        hostName = draft.resolvedHostName
        warnings = draft.warnings
    }

    /// The parser for a node's configuration. Each parsing step reads one group of settings and collects its errors.
    struct NodeConfigurationParser {
        private let resolveHostName: () -> String
        private(set) var resolvedHostName: String?
        var hostName: String {
            mutating get {
                let name = resolvedHostName ?? resolveHostName()
                resolvedHostName = name
                return name
            }
        }
        var settings = BrokerSettings()
        var problems: [ConfigError] = []
        var warnings: [ConfigurationWarning] = []

        var nodeID = BrokerID.none
        var isBroker = false
        var isController = false

        var listeners: [Endpoint] = []
        var advertised: [Endpoint] = []
        var interBrokerListener = ""
        var controllerListenerNames: [String] = []
        var securityProtocols: [String: SecurityProtocol] = [:]

        var voters: [StaticVoter] = []
        var bootstrapServers: [HostAndPort] = []

        var logDirectories: [String] = []
        var metadataDirectory = ""

        init(hostName: @escaping () -> String) { resolveHostName = hostName }

        func isControllerListener(_ name: String) -> Bool {
            controllerListenerNames.contains(name)
        }

        mutating func reject(_ name: String, allowed: String) {
            var value = settings.fromFile[name]
            if case .known(let setting) = SettingTables.classify(name), setting.isSensitive {
                value = value.map { _ in Password.mask }
            }
            problems.append(ConfigError(name, value: value, allowed: allowed))
        }

        mutating func warn(_ name: String, _ reason: String) {
            warnings.append(ConfigurationWarning(name: name, reason: reason))
        }

        /// Validates the name, type and range of each setting individually.
        mutating func readSettings(_ properties: Properties) {
            var values: [String: String] = [:]
            for name in properties.keys {
                guard let text = properties[name] else { continue }
                switch SettingTables.classify(name) {
                case .known(let setting):
                    do throws(ConfigError) {
                        values[name] = try setting.check(text)
                    } catch {
                        problems.append(
                            ConfigError(name, value: error.value, allowed: error.allowed))
                    }
                case .passedThrough: values[name] = text
                case .unknown(let hint):
                    values[name] = text
                    warn(name, "unknown configuration" + (hint.map { ", \($0)" } ?? ""))
                }
            }
            readOldNodeID(&values)
            settings = BrokerSettings(fromFile: values)
        }

        /// Reads `broker.id` as an alias of `node.id`, and records an error if the two conflict.
        private mutating func readOldNodeID(_ values: inout [String: String]) {
            guard let old = values["broker.id"] else { return }
            if let new = values["node.id"], new != old {
                problems.append(
                    ConfigError(
                        "broker.id", value: old, allowed: "the same as node.id, \(new), or unset"
                    ))
            }
            if values["node.id"] == nil, old != "-1" { values["node.id"] = old }
        }

        mutating func readRoles() {
            let roles = settings.list("process.roles")
            isBroker = roles.contains("broker")
            isController = roles.contains("controller")
            // Do not report a rejected value a second time as missing.
            if settings.fromFile["process.roles"] == nil, !wasRejected("process.roles") {
                reject("process.roles", allowed: "broker, controller or both")
            }
            if let text = settings.fromFile["node.id"], let id = Int32(text), id >= 0 {
                nodeID = BrokerID(id)
            } else if !wasRejected("node.id") {
                reject("node.id", allowed: "int, at least 0")
            }
        }

        func wasRejected(_ name: String) -> Bool { problems.contains { $0.name == name } }

        mutating func readDirectories() {
            logDirectories = settings.list("log.dirs")
            if logDirectories.isEmpty || logDirectories.contains("") {
                reject("log.dirs", allowed: "a list of directories without blank entries")
            }
            if isBroker,
                let rule = settings.cordonedLogDirs.violatedRule(logDirectories: logDirectories)
            {
                reject(CordonedLogDirs.settingName, allowed: rule)
            }
            metadataDirectory = settings.text("metadata.log.dir") ?? logDirectories.first ?? ""
        }
    }
}

internal import Bytes
internal import ClientRuntime
internal import Configuration
internal import Diagnostics
internal import Health
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Networking
internal import ObjectAccess
internal import ObjectStore
internal import Platform
internal import Ports
internal import RemoteStorage
internal import ToolKit

/// The checks of a node's configuration against the machine that it runs on, normally run before the node starts.
struct NodeInspector: Sendable {
    let host: ToolContext
    let path: String

    /// The timeout for a response from another node.
    private static let responseTimeout = Duration.seconds(1)

    func report() async throws(ToolFailure) -> DoctorReport {
        let properties = try host.nodeProperties(ofFile: path)
        let node: NodeConfiguration
        do {
            node = try NodeConfiguration.parse(properties, hostName: LocalHost.canonicalName)
        } catch {
            return DoctorReport(
                findings: error.problems.map(Self.finding), examined: [("files", 1)])
        }
        var findings = node.warnings.map { warning in
            HealthFinding(
                .warning, configuration: .configuration,
                "\(warning.name) has no effect in this configuration.",
                evidence: warning.reason, remedies: [.removeSetting(warning.name)])
        }
        let directoryCheck = checkDirectories(of: node)
        findings += directoryCheck.findings
        findings += NodeConfigChecks.checkReplicaCounts(node)
        findings += NodeConfigChecks.checkAdvertisedListeners(node)
        findings += checkCertificates(of: node)
        findings += await checkTieredStorage(of: node)
        findings += checkFileDescriptorLimit()
        findings += await checkPorts(of: node, directoryCheck.clusterID)
        findings += await checkQuorum(of: node, directoryCheck.clusterID)
        return DoctorReport(
            findings: findings,
            examined: [
                ("directories", node.logDirectories.count),
                ("listeners", node.brokerListeners.count + node.controllerListeners.count),
                ("controllers", Self.controllers(of: node).count),
            ])
    }

    static func finding(_ problem: ConfigError) -> HealthFinding {
        HealthFinding(
            .error, configuration: .configuration,
            "\(problem.name) prevents the node from starting.",
            evidence: problem.description,
            remedies: [.correctSetting(problem.name, allowed: problem.allowed)])
    }

    /// Checks the settings of the object store, and sends one read request to the store.
    private func checkTieredStorage(of node: NodeConfiguration) async -> [HealthFinding] {
        guard node.isBroker, node.settings.isTieredStorageEnabled else { return [] }
        let settings: RemoteStorageSettings
        do {
            settings = try RemoteStorageSettings(properties: node.settings.fromFile)
        } catch {
            return [
                HealthFinding(
                    .error, configuration: .configuration,
                    "\(error.key) prevents the node from starting.",
                    evidence: error.description, remedies: [.correctSetting(error.key)])
            ]
        }
        return await checkObjectStore(of: settings)
    }

    private func checkObjectStore(of settings: RemoteStorageSettings) async -> [HealthFinding] {
        let store = ThreadedObjectStore(settings.location) { [output = host.output] in
            output.error("Warning: \($0)")
        }
        let key = RemoteObjectKeys(prefix: settings.keyPrefix).ownerKey
        let result: Result<SharedBytes, ObjectStorageError> = await withCheckedContinuation {
            continuation in store.read(key, range: 0..<1) { continuation.resume(returning: $0) }
        }
        // The object does not exist before the cluster's first upload.
        guard case .failure(let error) = result, error.kind != .noSuchKey else { return [] }
        let severity: HealthFinding.Severity = error.isRetriable ? .warning : .error
        return [
            HealthFinding(
                severity, configuration: .remoteStore,
                "The object store \(store.url) cannot be read.",
                evidence: error.description,
                remedies: [.checkStoreAsBroker]
            )
        ]
    }

    // MARK: Directories

    struct DirectoryCheckResult {
        var findings: [HealthFinding] = []
        var clusterID: String?
    }

    func checkDirectories(of node: NodeConfiguration) -> DirectoryCheckResult {
        var found = DirectoryCheckResult()
        for directory in node.directories.sorted() {
            guard host.fileSystem.exists(directory) else {
                found.findings.append(unformattedFinding(directory, "the directory does not exist"))
                continue
            }
            checkDirectory(directory, node, &found)
        }
        return found
    }

    private func unformattedFinding(_ directory: String, _ evidence: String) -> HealthFinding {
        HealthFinding(
            .error, configuration: .directory,
            "\(directory) is not formatted: the node will not start.",
            evidence: evidence,
            remedies: [.mountDisk, .formatDirectories(of: path)])
    }

    private func checkDirectory(
        _ directory: String, _ node: NodeConfiguration, _ found: inout DirectoryCheckResult
    ) {
        do throws(LogError) {
            if let properties = try MetaProperties.read(in: directory, on: host.fileSystem) {
                let expected = found.clusterID ?? properties.clusterID
                found.clusterID = expected
                let mismatch = properties.mismatch(
                    clusterID: expected ?? "", nodeID: node.nodeID, in: directory)
                if let mismatch {
                    found.findings.append(
                        HealthFinding(
                            .error, configuration: .directory,
                            "\(directory) belongs to another node or cluster.",
                            evidence: mismatch, remedies: [.correctDirectoryOwner]
                        ))
                }
            } else {
                found.findings.append(
                    unformattedFinding(directory, "the directory has no \(MetaProperties.fileName)")
                )
            }
        } catch {
            found.findings.append(
                HealthFinding(
                    .error, configuration: .directory, "\(directory) cannot be read.",
                    evidence: "\(error)",
                    remedies: [.mountDisk]))
        }
        checkFreeSpace(directory, of: node, &found)
    }

    private func checkFreeSpace(
        _ directory: String, of configuration: NodeConfiguration,
        _ found: inout DirectoryCheckResult
    ) {
        do throws(FileError) {
            let bytes = Capacity(
                total: try host.fileSystem.totalBytes(at: directory),
                free: try host.fileSystem.freeBytes(at: directory))
            let inodes = try host.fileSystem.inodeCounts(at: directory)
            var observed = DirectoryHealthData(
                path: directory, state: .online, bytes: bytes,
                inodes: inodes.map { Capacity(total: $0.total, free: $0.free) })
            observed.isMetadataOnly = !configuration.logDirectories.contains(directory)
            var node = NodeHealthData(id: configuration.nodeID, now: SystemClock.wall())
            (node.isBroker, node.directories) = (configuration.isBroker, [observed])
            if observed.needsLogSize { node.logBytes = try logSize(in: directory) }
            found.findings += node.diskFindings()
        } catch {
            found.findings.append(
                HealthFinding(
                    .warning, configuration: .directory,
                    "The free disk space could not be determined.",
                    evidence: error.description, remedies: [.mountDisk]))
        }
    }

    /// Returns the total size of the files in the partition directories of a log directory.
    private func logSize(in directory: String) throws(FileError) -> Int64 {
        var bytes: Int64 = 0
        for partition in try host.fileSystem.list(directory) where partition.isDirectory {
            let path = "\(directory)/\(partition.name)"
            for entry in try host.fileSystem.list(path) where !entry.isDirectory {
                let file = try host.fileSystem.open("\(path)/\(entry.name)", .read)
                defer { file.close() }
                bytes += try file.size()
            }
        }
        return bytes
    }

    // MARK: Limits

    private func checkFileDescriptorLimit() -> [HealthFinding] {
        do {
            let limit = try HostProcess.raiseDescriptorLimit()
            guard limit < Remedy.descriptorLimitMin else { return [] }
            return [
                HealthFinding(
                    .warning, configuration: .fileLimit, "The file descriptor limit is too low.",
                    evidence: "the hard limit of this process is \(limit)",
                    remedies: [.raiseDescriptorLimit])
            ]
        } catch {
            return [
                HealthFinding(
                    .warning, configuration: .fileLimit,
                    "The file descriptor limit could not be read.",
                    evidence: error.reason, remedies: [.raiseDescriptorLimit])
            ]
        }
    }

    // MARK: Addresses

    /// Reports listener ports that another process is already using.
    private func checkPorts(of node: NodeConfiguration, _ clusterID: String?) async
        -> [HealthFinding]
    {
        var findings: [HealthFinding] = []
        for (endpoint, isController) in node.brokerListeners.map({ ($0, false) })
            + node.controllerListeners.map({ ($0, true) })
        {
            guard endpoint.port != 0 else { continue }
            let isWildcard = HostAndPort(host: endpoint.host, port: endpoint.port).isWildcard
            let address = ServerAddress(
                host: isWildcard ? "127.0.0.1" : endpoint.host, port: endpoint.port)
            let listener = ProbeTarget(
                address, endpoint.listener, isController: isController, of: node)
            guard let conflictingServer = await conflictingServer(at: listener, node, clusterID)
            else {
                continue
            }
            findings.append(
                HealthFinding(
                    .error, configuration: .port,
                    "The port of the listener \(endpoint.listener) is in use.",
                    evidence: "\(address): \(conflictingServer)",
                    remedies: [.freePort]))
        }
        return findings
    }

    /// Returns a description of the server that already occupies a listener's address. Returns nil if the address is
    /// free or this node itself is listening. Any controller with the same cluster ID counts as this node.
    private func conflictingServer(
        at peer: ProbeTarget, _ node: NodeConfiguration, _ clusterID: String?
    ) async -> String? {
        guard case .connected(let found) = await contact(peer) else {
            return nil
        }
        guard let found else { return "the server does not speak the Kafka protocol" }
        guard found == clusterID else { return "a node of cluster \(found) is listening" }
        guard !peer.isController else { return nil }
        let runtime: ClientRuntime
        do { runtime = try host.runtime() } catch { return "the client could not be created" }
        do {
            var client = ClientConfiguration(bootstrapServers: [peer.address])
            client.tls = peer.tls
            let response = try await ClusterInspector.probe(
                peer.address, for: node.nodeID, client, runtime)
            return response.isExpected ? nil : "another node of the cluster is listening"
        } catch {
            return "the server responded, but the probe failed: \(error.description)"
        }
    }

    static func controllers(of node: NodeConfiguration) -> [(id: BrokerID?, address: ServerAddress)]
    {
        node.staticVoters.map {
            ($0.id, ServerAddress(host: $0.address.host, port: $0.address.port))
        } + node.bootstrapServers.map { (nil, ServerAddress(host: $0.host, port: $0.port)) }
    }

    private enum ConnectionResult {
        case connected(clusterID: String?)
        case unreachable(reason: String)
    }

    /// A listener to probe, with the TLS settings that this node has for the listener of the same name.
    private struct ProbeTarget {
        let address: ServerAddress
        let isController: Bool
        let tls: TLSSettings?

        init(
            _ address: ServerAddress, _ listener: String, isController: Bool,
            of node: NodeConfiguration
        ) {
            self.address = address
            self.isController = isController
            // A separate check reports TLS settings that cannot be read.
            tls = node.probeTLS(of: listener)
        }
    }

    /// Reports TLS listeners whose keys or certificates cannot be loaded, or expire soon.
    func checkCertificates(of node: NodeConfiguration) -> [HealthFinding] {
        node.securityProtocols.filter(\.value.isEncrypted).keys.sorted().compactMap { listener in
            let problem: any Error
            do {
                let context = try LinuxTransport().makeTLSContext(
                    try node.readTLS(of: listener).get())
                var observed = NodeHealthData(id: node.nodeID, now: SystemClock.wall())
                observed.isBroker = node.isBroker
                if let expiry = context.expiresAt {
                    observed.certificates = [
                        .init(
                            listener: listener, expiresAt: expiry, validFrom: context.validFrom,
                            lifetime: context.lifetime)
                    ]
                }
                return observed.certificateFindings(at: observed.now).first
            } catch {
                problem = error
            }
            return HealthFinding(
                .error, configuration: .certificates,
                "TLS cannot be set up for the listener \(listener).",
                evidence: "\(problem)", remedies: [.correctKeyStores])
        }
    }

    private func contact(_ peer: ProbeTarget) async -> ConnectionResult {
        var client = ClientConfiguration(bootstrapServers: [peer.address])
        client.endpointType = peer.isController ? .controllers : .brokers
        client.tls = peer.tls
        client.operationTimeout = Self.responseTimeout
        do {
            let admin = Admin(client, runtime: try host.runtime())
            let contact = await queryClusterID(admin)
            await admin.close()
            return contact
        } catch {
            return .unreachable(reason: "the client could not be created")
        }
    }

    private func queryClusterID(_ admin: Admin) async -> ConnectionResult {
        do {
            try await admin.waitUntilReachable(within: Self.responseTimeout)
        } catch {
            // A malformed response still proves that a process is listening.
            if case .malformedResponse = error { return .connected(clusterID: nil) }
            return .unreachable(reason: error.description)
        }
        do {
            return .connected(clusterID: try await admin.describeCluster().clusterID)
        } catch {
            return .connected(clusterID: nil)
        }
    }

    /// Checks that the other controllers respond and that their cluster ID matches that of the log directories.
    private func checkQuorum(of node: NodeConfiguration, _ clusterID: String?) async
        -> [HealthFinding]
    {
        var findings: [HealthFinding] = []
        var silent: [String] = []
        let others = Self.controllers(of: node).filter { $0.id != node.nodeID }
        for (_, address) in others {
            let listener = node.controllerListenerNames.first ?? ""
            switch await contact(ProbeTarget(address, listener, isController: true, of: node)) {
            case .unreachable(let reason): silent.append("\(address): \(reason)")
            case .connected(let found):
                guard let found, let clusterID, found != clusterID else { continue }
                findings.append(
                    HealthFinding(
                        .error, configuration: .otherCluster,
                        "A controller belongs to another cluster.",
                        evidence:
                            "\(address) belongs to cluster \(found), log.dirs to \(clusterID)",
                        remedies: [.correctControllerAddresses]))
            }
        }
        if !silent.isEmpty {
            let areAllUnreachable = silent.count == others.count
            findings.append(
                HealthFinding(
                    areAllUnreachable ? .warning : .note, configuration: .controllers,
                    areAllUnreachable
                        ? "No other controller is reachable from this machine."
                        : "\(silent.count) of \(others.count) controllers are unreachable.",
                    evidence: silent.joined(separator: "; "),
                    remedies: [.startControllers([])]))
        }
        return findings
    }
}

extension NodeConfiguration {
    fileprivate func readTLS(of listener: String) -> Result<TLSSettings, ConfigError> {
        do throws(ConfigError) { return .success(try tlsSettings(of: listener)) } catch {
            return .failure(error)
        }
    }
}

public import Configuration
internal import Health
internal import KRaftServer
internal import LogDirectories
internal import LogManager
internal import LogStorage
internal import Model
public import Ports
public import ServerCore

/// The startup check that this version of Martlet supports the data in a node's directories and the features of its
/// cluster (docs/design/storage.md). The check runs before `BrokerServer.start` and writes nothing, not even a lock
/// file, so the previous software can still use the directories after a rejection.
///
/// `martlet migrate check` runs the same check. It covers the identity, the permissions and the layout of the
/// directories, unsupported contents, and corruption of the metadata files. It leaves other unreadable and corrupt
/// files to the normal startup, which can repair them or take a directory offline.
public struct CompatibilityCheck: Sendable {
    /// How long a node waits for a controller's feature levels if the controllers neither respond nor refuse the
    /// connection. A first start on Kafka's directories waits longer.
    private static let probeTimeout = Duration.seconds(1)
    private static let firstStartProbeTimeout = Duration.seconds(5)
    /// The maximum number of topics that a message names.
    private static let namedTopicsMax = 5

    private let configuration: NodeConfiguration
    private let fileSystem: any FileSystem
    private let isExhaustive: Bool
    private let permissions: PermissionScan
    private let skipped: @Sendable (_ directory: String, _ cause: String) -> Void
    /// The log directories that Apache Kafka was the last to use. Only their partition logs are examined, so a normal
    /// restart reads no partition log.
    private let kafkaDirectories: [String]

    /// - Parameters:
    ///   - isExhaustive: If true, the check also examines the metadata log, the snapshots and the permissions of the
    ///     partition logs in a directory that Martlet was the last to use. A normal restart does not spend that time.
    ///   - skipped: Called for each directory that cannot be examined completely.
    public init(
        _ configuration: NodeConfiguration, on fileSystem: any FileSystem, isExhaustive: Bool,
        checkAccess: @escaping PermissionScan.AccessCheck,
        skipped: @escaping @Sendable (_ directory: String, _ cause: String) -> Void
    ) {
        self.configuration = configuration
        self.fileSystem = fileSystem
        self.isExhaustive = isExhaustive
        permissions = PermissionScan(fileSystem: fileSystem, checkAccess: checkAccess)
        self.skipped = skipped
        kafkaDirectories = configuration.logDirectories.filter { path in
            do throws(LogError) {
                return try LogDirectory.wasLastUsedByKafka(path, on: fileSystem)
            } catch {
                return true  // The full check is the safe choice.
            }
        }
    }

    // MARK: Directories

    /// Examines the node's directories. Blocks on disk I/O.
    ///
    /// - Throws: An error that names the unsupported content and the remedy.
    public func checkDirectories() throws(StartError) {
        try checkKRaftMode()
        var validator = LogDirectoryValidator(configuration, fileSystem, directoryFailed: skipped)
        do { try validator.validate() } catch { throw Self.rejection(error.description) }
        try checkPermissions()
        try checkMetadataLocation()
        try checkMetadata()
        guard configuration.isBroker else { return }
        try checkPlacementOfKafkasLogs()
        for path in kafkaDirectories {
            var problem: String?
            do throws(LogError) {
                problem = try PartitionCompatibilityScan.run(in: path, on: fileSystem)
            } catch {
                skipped(path, "\(error)")
            }
            if let problem { throw Self.rejection(problem) }
        }
    }

    /// Rejects the directories of a ZooKeeper-mode broker. A broker that has migrated to KRaft may keep version 0 of
    /// `meta.properties`, but it has a metadata log.
    private func checkKRaftMode() throws(StartError) {
        let metadataLog = SnapshotStore(in: configuration.metadataDirectory, on: fileSystem)
        guard !fileSystem.exists(metadataLog.directory) else { return }
        for path in configuration.directories {
            var version: Int?
            do throws(LogError) {
                version = try MetaProperties.read(in: path, on: fileSystem)?.version
            } catch {
                skipped(path, "\(error)")
            }
            guard version == 0 else { continue }
            throw Self.rejection(
                "\(path) belongs to a broker in ZooKeeper mode, which Martlet does not support. "
                    + "Migrate the cluster to KRaft with Kafka 3.9 first, or copy its data to a new "
                    + "cluster with `martlet backup` and `martlet restore`.")
        }
    }

    /// Throws if file permissions deny access to the metadata directory, or to all log directories. As in Kafka, the
    /// node starts if at least one log directory is accessible.
    private func checkPermissions() throws(StartError) {
        var denied: [String: String] = [:]
        for path in configuration.directories {
            do throws(FileError) {
                try permissions.run(
                    in: path, includesPartitions: isExhaustive || kafkaDirectories.contains(path))
            } catch {
                let problem = LogDirectory.errorMessage(for: .file(error), at: path)
                denied[path] = problem
                let hasNoLogDirectory = configuration.logDirectories.allSatisfy {
                    denied[$0] != nil
                }
                if path == configuration.metadataDirectory || hasNoLogDirectory {
                    throw Self.rejection(problem)
                }
                skipped(path, "\(problem) Otherwise, the node takes this directory offline.")
            }
        }
    }

    /// Rejects a metadata log outside the metadata directory, as Kafka does. The node would ignore that log and start
    /// with an empty log, for example after the order of `log.dirs` has changed.
    private func checkMetadataLocation() throws(StartError) {
        for path in configuration.logDirectories where path != configuration.metadataDirectory {
            let log = SnapshotStore(in: path, on: fileSystem).directory
            guard fileSystem.exists(log) else { continue }
            throw Self.rejection(
                "\(log) is a metadata log, but the node's metadata directory is "
                    + "\(configuration.metadataDirectory). If that log is the node's current metadata log, set "
                    + "metadata.log.dir=\(path). If it is an old copy, move it out of the log directory."
            )
        }
    }

    /// Throws if the directories that Kafka wrote have two logs of one partition, which Kafka rejects too. Also throws
    /// if they have partition logs, but no controller has the metadata of these logs.
    private func checkPlacementOfKafkasLogs() throws(StartError) {
        var places: [TopicPartition: String] = [:]
        // A directory with a guard belongs to a Martlet node that crashed before its first checkpoint.
        for path in kafkaDirectories where !KafkaGuard(in: path, on: fileSystem).exists {
            var logs: [(partition: TopicPartition, path: String)] = []
            do throws(LogError) { logs = try LogDirectory.logs(in: path, on: fileSystem) } catch {
                skipped(path, "\(error)")
            }
            for (name, log) in logs where log == PathName.join(path, name.description) {
                guard let other = places.updateValue(log, forKey: name) else { continue }
                throw Self.rejection(LoadedLog.errorMessage(ofDuplicates: name, at: [other, log]))
            }
        }
        let directory = configuration.metadataDirectory
        let metadataLog = SnapshotStore(in: directory, on: fileSystem).directory
        guard !places.isEmpty, configuration.staticVoters.map(\.id) == [configuration.nodeID],
            configuration.settings.flag("controller.quorum.wait.for.all.voters"),
            !fileSystem.exists(metadataLog),
            !fileSystem.exists(PathName.join(directory, QuorumMarkerName.restored))
        else { return }
        throw Self.rejection(
            "This node has partition logs and is the only controller, but \(metadataLog) does not exist. Mount "
                + "the disk that has the metadata log, or correct metadata.log.dir. "
                + "\(Remedy.electWithoutMetadata).")
    }

    private func checkMetadata() throws(StartError) {
        let path = configuration.metadataDirectory
        let found: MetadataIncompatibility?
        do throws(MetadataStoreError) {
            found = try MetadataCompatibilityScan.run(
                in: path, on: fileSystem,
                findsTieredTopics: configuration.isBroker && !kafkaDirectories.isEmpty
                    && !configuration.settings.isTieredStorageEnabled)
        } catch {
            return skipped(path, error.description)
        }
        if let found { throw Self.rejection(Self.message(for: found, in: path)) }
        do throws(MetadataStoreError) {
            try MetadataStore.checkFiles(
                of: configuration, on: fileSystem, isExhaustive: isExhaustive)
        } catch {
            if case .log(.file) = error { return skipped(path, error.description) }
            throw Self.rejection(error.description)
        }
    }

    private static func message(for found: MetadataIncompatibility, in path: String) -> String {
        switch found {
        case .tooNew(let problem):
            return "\(path) was written by a newer version: \(problem). Start this node with that "
                + "version, or upgrade Martlet."
        case .tooOld(let level):
            return "\(path) has metadata.version \(level), which is older than 3.3-IV3. Raise it "
                + "with Kafka's `kafka-features.sh upgrade` first."
        case .zooKeeperMigration:
            return "\(path) belongs to a cluster that is migrating from ZooKeeper. Finalize the "
                + "migration with Kafka 3.9 first."
        case .tieredTopics(let names):
            let shown = names.prefix(namedTopicsMax) + (names.count > namedTopicsMax ? ["..."] : [])
            return
                "\(path) belongs to a cluster with tiered topics (\(shown.joined(separator: ", "))). "
                + "Tiered storage is disabled on this node, so it cannot read their remote segments. "
                + "Set remote.log.storage.system.enable and the rsm.config settings as for Kafka."
        }
    }

    private static func rejection(_ problem: String) -> StartError {
        StartError("\(problem)\(problem.hasSuffix(".") ? " " : "\n")No file was changed.")
    }

    // MARK: Cluster

    /// True if the configuration names other controllers, so that `checkCluster` has a node to query.
    public var hasOtherControllers: Bool { !otherControllers.isEmpty }

    private var otherControllers: [HostAndPort] {
        configuration.staticVoters.filter { $0.id != configuration.nodeID }.map(\.address)
            + configuration.bootstrapServers
    }

    /// Checks that this node can join the running cluster: its controllers must not run Kafka 3, and its finalized
    /// feature levels must be supported. If no controller responds in time, the check passes, because all nodes of the
    /// cluster may be starting.
    ///
    /// - Parameter completion: Called once, on `loop`, with the reason to reject the start or nil.
    /// - Throws: An error if the TLS settings are invalid.
    public func checkCluster(
        on loop: any EventLoop, transport: any Transport,
        completion: @escaping @Sendable (StartError?) -> Void
    ) throws(StartError) {
        let tls = try controllerTLSContext(transport)
        let controllers = otherControllers
        let timeout = kafkaDirectories.isEmpty ? Self.probeTimeout : Self.firstStartProbeTimeout
        loop.post {
            ClusterFeatureProbe.run(
                controllers, tls: tls, timeout: timeout, on: loop, transport: transport
            ) { report in
                completion(report.flatMap(Self.problem).map(Self.rejection))
            }
        }
    }

    private static func problem(in report: ClusterFeatureProbe.Report) -> String? {
        switch report {
        case .kafka3(let controller):
            "Controller \(controller) runs Kafka 3, and Martlet cannot join a quorum of Kafka 3. "
                + "To migrate, \(Remedy.forKafka3Cluster.text)."
        case .levels(let levels, let controller):
            MetadataVersionCheck.unsupportedFeature(among: levels).map { problem in
                "The cluster of controller \(controller) runs a newer version: \(problem). "
                    + "Start this node with that version, or upgrade Martlet."
            }
        }
    }

    private func controllerTLSContext(
        _ transport: any Transport
    ) throws(StartError) -> (any TLSContext)? {
        guard let listener = configuration.controllerListenerNames.first,
            configuration.securityProtocols[listener]?.isEncrypted == true
        else { return nil }
        do {
            return try transport.makeTLSContext(try configuration.tlsSettings(of: listener))
        } catch {
            throw StartError("listener \(listener): \(error)")
        }
    }
}

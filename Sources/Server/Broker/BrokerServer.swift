internal import ClusterMembership
public import Configuration
internal import Controller
internal import KRaftServer
internal import KafkaAPIs
internal import LogManager
internal import Metadata
public import Mirroring
internal import Model
public import Ports
internal import ReplicaRecovery
internal import Replicas
internal import Replication
internal import RequestDispatch
internal import RequestPipeline
public import ServerCore
internal import Synchronization
public import Telemetry
public import TieredStorage

/// A running node: broker, controller or both.
///
/// At startup the node checks and locks its directories, binds its listeners, and opens its logs. After an unclean
/// shutdown, it also recovers the logs. The node accepts clients once its own metadata shows that it is unfenced.
///
/// While the node runs, the files in its log directories may be incomplete for Apache Kafka. Each log directory
/// therefore contains a guard.
///
/// At shutdown the node transfers leadership, closes the logs, writes the clean shutdown marker, and finally removes
/// the guards.
public final class BrokerServer: Sendable {
    let node: Node
    let shards: [LoopBound<Shard>]
    /// A shard without partitions on `NodeEnvironment.controllerListenerLoop`, which serves the controller listeners.
    let listenerShard: LoopBound<Shard>?
    let cluster: LoopBound<ControlPlane>
    let quorum: QuorumAccess
    let logMaintenance: LoopBound<LogMaintenanceScheduler>
    private let setAsideMonitor: SetAsideMonitor
    private let diskSpaceMonitor: DiskSpaceMonitor
    let brokerStorage: BrokerStorage
    let remoteLogs: RemoteLogService?
    private let mirroring: ClusterMirrorBackend?
    private let socketServer: SocketServer
    let metricsListener: MetricsServer?
    /// The server on `metrics.listener`. `metricsListener` is the server on `http.listener`.
    private let dedicatedMetricsListener: MetricsServer?

    /// Loads the keys, certificates, keytabs and principal mapping rules as `start` does, and discards them.
    ///
    /// - Throws: The error with which `start` would fail.
    public static func checkSecurity(
        _ configuration: NodeConfiguration, world: NodeEnvironment, logging: Logging
    ) throws(StartError) {
        let security = try NodeSecurity(
            configuration, world.transport, log: logging.log("security"))
        let node = Node(
            configuration: configuration, world: world, clusterID: "", logging: logging,
            metrics: Metrics(), security: security)
        if let loadError = node.authConfig.loadError { throw StartError(loadError) }
    }

    /// Starts a node.
    ///
    /// - Parameters:
    ///   - quorumLoop: The loop for Raft and the broker's heartbeats. No other component may use this loop.
    ///   - memory: The division of the process's memory limit into budgets.
    ///   - processStats: Returns operating system statistics of the process for `/metrics`, or nil if unavailable.
    ///   - resolveVariables: Replaces the config provider variables in dynamic configs.
    ///   - startHTTPServer: Starts the server behind `http.listener`. If it is nil, the node has no such listener.
    ///   - tieredStorage: The object store and the metadata client. If it is nil, the broker has no tiered storage.
    ///   - mirroring: The client that reads from the source clusters of mirrors. If it is nil, the broker mirrors no
    ///     records.
    ///   - serving: Called once, on the metadata loop, when the node starts to serve.
    ///   - failed: Called with a message after a fatal error. The caller should print it and exit.
    public static func start(
        _ configuration: NodeConfiguration, world: NodeEnvironment, quorumLoop: any EventLoop,
        logging: Logging,
        metrics: Metrics, memory: MemoryPlan = .unlimited,
        processStats: @escaping @Sendable () -> ProcessStats? = { nil },
        resolveVariables: @escaping PropertyResolver = { $0 },
        startHTTPServer: HTTPServerStarter? = nil, tieredStorage: TieredStorageBackend? = nil,
        mirroring: ClusterMirrorBackend? = nil, serving: @escaping @Sendable () -> Void,
        failed: @escaping @Sendable (String) -> Void
    ) throws(StartError) -> BrokerServer {
        for warning in configuration.warnings {
            logging.log("config").warn("configuration", ["warning": warning])
        }
        let ignored = configuration.settings.ignoredInFile.map {
            "\($0.name) has no effect, because \($0.reason)."
        }
        if !ignored.isEmpty {
            logging.log("config").warn("settingsIgnored", ["cause": ignored.joined(separator: " ")])
        }
        let security = try NodeSecurity(
            configuration, world.transport, log: logging.log("security"))
        let checked = try ValidatedLogDirectories.check(
            configuration, world: world, log: logging.log("storage"))
        let node = Node(
            configuration: configuration, world: world, clusterID: checked.clusterID,
            logging: logging, metrics: metrics, security: security, memory: memory,
            processStats: processStats, resolveVariables: resolveVariables)
        node.logMemoryPlan()
        if let loadError = node.authConfig.loadError { throw StartError(loadError) }
        let remoteLogs = tieredStorage.map { RemoteLogService($0, node: node) }
        return try BrokerServer(
            node, checked, quorumLoop, startHTTPServer, (remoteLogs, mirroring), serving: serving,
            failed: failed)
    }

    private init(
        _ node: Node, _ checked: ValidatedLogDirectories, _ quorumLoop: any EventLoop,
        _ startHTTPServer: HTTPServerStarter?,
        _ backends: (remoteLogs: RemoteLogService?, mirroring: ClusterMirrorBackend?),
        serving: @escaping @Sendable () -> Void,
        failed: @escaping @Sendable (String) -> Void
    ) throws(StartError) {
        (self.node, remoteLogs, mirroring) = (node, backends.remoteLogs, backends.mirroring)
        let brokerStorage = BrokerStorage(directories: checked.handles)
        self.brokerStorage = brokerStorage
        let group = ShardGroup(
            node.world.dataLoops.enumerated().map { index, loop in
                Shard(index: index, loop: loop, node: node, storage: brokerStorage)
            })
        let shards = group.shards
        self.shards = shards
        diskSpaceMonitor = DiskSpaceMonitor(
            node: node, directories: checked.directories, shards: group.logOwners)
        let listening = node.world.controllerListenerLoop.map { loop in
            Shard(index: shards.count, loop: loop, node: node, storage: brokerStorage)
        }
        let listenerShard = listening.map { LoopBound($0, on: $0.context.loop) }
        self.listenerShard = listenerShard
        // Bind the listeners before modifying anything on disk, so that a port conflict is reported at once.
        let socketServer = SocketServer(node: node, shards: shards, controllerShard: listenerShard)
        self.socketServer = socketServer
        var metricsListener: MetricsServer?
        var dedicatedMetricsListener: MetricsServer?
        let storage: NodeStorage
        let controlPlane: ControlPlane
        do throws(StartError) {
            try socketServer.start()
            let collectors = MetricsEndpoint.Collectors(
                node, shards, brokerStorage, on: node.httpLoop)
            metricsListener = try Self.listenForMetrics(
                node, collectors, brokerStorage, startHTTPServer)
            dedicatedMetricsListener = try MetricsServer.dedicated(
                node, collectors, brokerStorage, startHTTPServer)
            setAsideMonitor = SetAsideMonitor(node: node, directories: checked.directories)
            storage = try NodeStorage.open(
                checked, world: node.world, memory: node.memory, log: node.logging.log("storage"))
            controlPlane = try Self.makeControlPlane(
                node, storage, group, listening.map { LoopBound($0, on: $0.context.loop) },
                brokerStorage, socketServer, quorumLoop)
        } catch {
            socketServer.stop()
            metricsListener?.close()
            dedicatedMetricsListener?.close()
            throw error
        }
        self.metricsListener = metricsListener
        self.dedicatedMetricsListener = dedicatedMetricsListener
        controlPlane.publisher.dynamicConfigs.listeners = socketServer
        controlPlane.publisher.reachedKafka37 = { checked.revealIDs(node) }
        (cluster, quorum) = (
            LoopBound(controlPlane, on: controlPlane.loop), controlPlane.quorumAccess
        )
        logMaintenance = LoopBound(
            LogMaintenanceScheduler(
                node: node, shards: group.logOwners, directories: checked.replicaDirectories),
            on: node.world.metadataLoop)
        connectComponents(
            group, LoopBound(controlPlane, on: node.world.metadataLoop), checked.replicaDirectories,
            serving: serving, failed: failed)
    }

    private func connectComponents(
        _ group: ShardGroup, _ controlPlane: LoopBound<any ControlPlaneClient>,
        _ directories: [LockedLogDirectory], serving: @escaping @Sendable () -> Void,
        failed: @escaping @Sendable (String) -> Void
    ) {
        let (node, shards, cluster, logMaintenance) = (node, shards, cluster, logMaintenance)
        for shard in shards {
            shard.post { [remoteLogs, mirroring, quorum] shard in
                let replicas = shard.replicaManager
                replicas.remoteLogs = remoteLogs.map { RemoteLogManager(replicas, service: $0) }
                shard.mirrorManager.backend = mirroring
                shard.connect(to: group)
                shard.connect(to: cluster, as: controlPlane, quorum: quorum)
                shard.start()
                shard.startCleanerAndScrubber()
            }
        }
        listenerShard?.post { [quorum] in $0.connect(to: cluster, as: controlPlane, quorum: quorum)
        }
        let loading = StartupLogLoader(
            node: node, shards: group.logReceivers, directories: directories,
            now: node.world.dataLoops[0].wallTime
        ) { [setAsideMonitor, diskSpaceMonitor] outcome in
            cluster.post { controlPlane in
                node.remainingLogCount = 0
                if let fault = outcome.errorMessage {
                    failed(fault)
                    return
                }
                // Persist any data loss before rewriting the checkpoints, which are the evidence of that loss.
                controlPlane.logsLoaded(after: outcome.previousRun)
                logMaintenance.take().start()
                diskSpaceMonitor.logsLoaded(in: directories)
                setAsideMonitor.start()
            }
        }
        cluster.post { [socketServer, diskSpaceMonitor] controlPlane in
            diskSpaceMonitor.start()
            controlPlane.failed = failed
            if node.configuration.isController {
                logMaintenance.take().metadataEnd = { [weak quorum = controlPlane.quorum] in
                    quorum?.committedDurableEnd ?? .zero
                }
            }
            controlPlane.checkpointsRequested = {
                logMaintenance.take().requestCheckpoints(for: $0)
            }
            controlPlane.publisher.aclsLoaded = { socketServer.startControllerListeners(failed) }
            controlPlane.serving = {
                do throws(StartError) {
                    try socketServer.startListening()
                } catch {
                    return failed(error.description)
                }
                if node.configuration.isBroker { node.isOpen = true }
                node.log.info("started", Self.startedFields(node.configuration))
                serving()
            }
            controlPlane.start()
            LogLoadProgressReporter(loading, node).start()
            if !node.configuration.isBroker { controlPlane.serving?() }
        }
        node.remainingLogCount = .max
        loading.start()
    }

    /// Returns log fields with Kafka's startup message, which scripts and test containers wait for.
    private static func startedFields(_ configuration: NodeConfiguration) -> LogFields {
        let node = configuration.nodeID.rawValue
        var message = "[KafkaRaftServer nodeId=\(node)] Kafka Server started"
        if configuration.settings.isZooKeeperBroker {
            // Testcontainers for Rust waits for the second message, which ZooKeeper logs when a broker connects.
            message += ", [KafkaServer id=\(node)] started (kafka.server.KafkaServer)"
            message += ", Creating new log file"
        }
        return [
            "node": node,
            "kafkaMessage": configuration.isBroker
                ? "Transitioning from RECOVERY to RUNNING, \(message)" : message,
        ]
    }

    // MARK: Components

    private static func makeControlPlane(
        _ node: Node, _ storage: NodeStorage, _ group: ShardGroup,
        _ listenerShard: LoopBound<any MetadataListener>?, _ brokerStorage: BrokerStorage,
        _ socketServer: SocketServer, _ quorumLoop: any EventLoop
    ) throws(StartError) -> ControlPlane {
        let shards = group.metadataListeners
        let configuration = node.boundConfiguration
        let store = storage.metadata
        let quorum: RaftDriver
        do throws(MetadataStoreError) {
            quorum = try RaftDriver(
                node: node, store: store,
                flusher: node.world.fileSystem.makeFlusher(for: store.logDirectory),
                configuration: .init(
                    configuration, clusterID: storage.clusterID, storage.metadataID),
                loop: quorumLoop, seed: node.world.entropy.next())
        } catch {
            throw StartError(error.description)
        }
        if configuration.securityProtocols.values.contains(where: { $0 != .plaintext }) {
            // The node needs its current credentials and certificates before it can receive any metadata.
            let stored: MetadataImage
            do throws(MetadataStoreError) {
                stored = try quorum.storedSecurityMetadata(
                    of: configuration.nodeID, storage.bootstrap)
            } catch {
                throw StartError(error.description)
            }
            node.dynamicConfig.applyAtStartup(
                DynamicConfigs(of: configuration.nodeID, in: stored), to: socketServer)
            let credentials = stored.scramCredentials
            for shard in shards { shard.post { $0.credentialsChanged(credentials) } }
            listenerShard?.post { $0.credentialsChanged(credentials) }
        }
        let controller = configuration.isController ? makeController(node, storage) : nil
        var registration: BrokerLifecycleManager.Registration?
        if configuration.isBroker {
            let isDurable = configuration.settings.flag("log.flush.before.ack")
            var features: [(String, ClosedRange<Int16>)] =
                SupportedFeatures.all.map { ($0.name, $0.levels) }
            features.append((FeatureName.martlet, FeatureName.martletLevels))
            if !isDurable { features.append((FeatureName.martletMemory, 0...1)) }
            if let limit = node.memory.limit,
                let levels = MemoryLimitFeature.levels(forLimit: limit)
            {
                features.append((MemoryLimitFeature.name, levels))
            }
            let minInSync = configuration.settings.fromFile[ReplicationDefaults.minInSyncName]
            if let value = minInSync.flatMap({ Int($0) }) {
                features.append((FeatureName.martletMinInSync, 0...Int16(clamping: value)))
            }
            registration = BrokerLifecycleManager.Registration(
                brokerID: configuration.nodeID, clusterID: storage.clusterID,
                incarnationID: UUID.random { node.world.entropy.next() },
                endpoints: configuration.advertisedListeners,
                features: features, rack: configuration.rack,
                directories: brokerStorage.directories.map(\.id).filter { $0 != .lost })
        }
        let controlPlane = ControlPlane(
            node: node, shards: shards, quorum: quorum, controller: controller,
            registration: registration, storage: brokerStorage, listenerShard: listenerShard,
            logOwners: group.logOwners)
        controlPlane.checkRestorePlan(in: storage.bootstrap)
        return controlPlane
    }

    private static func makeController(
        _ node: Node, _ storage: NodeStorage
    ) -> ControllerDriver {
        let configuration = node.configuration
        var settings = ControllerSettings(
            nodeID: configuration.nodeID, clusterID: storage.clusterID,
            broker: configuration.settings)
        settings.martletSessionTimeout = configuration.brokerSessionTimeout
        settings.brokerLease = configuration.leaseTiming.leaseMax
        settings.noOpInterval =
            configuration.noOpInterval > .zero ? configuration.noOpInterval : nil
        let isBalancing = configuration.settings.flag("auto.leader.rebalance.enable")
        let intervalSeconds = configuration.settings.int("leader.imbalance.check.interval.seconds")
        settings.balanceInterval = isBalancing ? .seconds(intervalSeconds) : nil
        settings.uncleanInterval = .milliseconds(
            configuration.settings.int("unclean.leader.election.interval.ms"))
        return ControllerDriver(
            settings, bootstrap: storage.bootstrap, loop: node.world.metadataLoop,
            logging: node.logging, metrics: node.metrics, seed: node.world.entropy.next())
    }

    /// Starts the metrics listener. If the default address is in use or the HTTP library is missing, the node logs a
    /// warning and runs without the listener.
    private static func listenForMetrics(
        _ node: Node, _ collectors: MetricsEndpoint.Collectors, _ storage: BrokerStorage,
        _ startHTTPServer: HTTPServerStarter?
    ) throws(StartError) -> MetricsServer? {
        guard let address = node.configuration.httpListener, let startHTTPServer else { return nil }
        let metrics = MetricsEndpoint(node, collectors, boundHost: address.host, isDedicated: false)
        do {
            return try MetricsServer(
                address,
                of: node,
                source: .of(node, storage, metrics, collectors.catchUp),
                startHTTPServer: startHTTPServer)
        } catch let error as NetworkError {
            let isDefault = node.configuration.settings.fromFile["http.listener"] == nil
            guard isDefault, error.kind == .addressInUse else {
                throw StartError(SocketServer.message(for: error))
            }
            node.log.warn(
                "metricsListenerDisabled",
                [
                    "address": "\(error.address)",
                    "cause":
                        "The address is in use by another process. Change http.listener.",
                ])
            return nil
        } catch {
            node.log.warn(
                "metricsListenerDisabled",
                [
                    "address": "\(address)",
                    "cause": "The node runs without probes, metrics and the console. \(error)",
                ])
            return nil
        }
    }

    // MARK: Stopping

    /// Performs a controlled shutdown. Calls `done`, on any loop, when the process may exit.
    public func stop(_ done: @escaping @Sendable () -> Void) {
        let logMaintenance = logMaintenance
        let (socketServer, metricsListener) = (socketServer, metricsListener)
        let (dedicatedMetricsListener, denials) = (dedicatedMetricsListener, node.denials)
        setAsideMonitor.stop()
        node.log.info("stopping", ["node": node.configuration.nodeID.rawValue])
        cluster.post { [remoteLogs, diskSpaceMonitor] controlPlane in
            let epoch = controlPlane.brokerEpoch
            controlPlane.shutDown {
                remoteLogs?.close()
                socketServer.stop()
                metricsListener?.close()
                dedicatedMetricsListener?.close()
                denials?.endInterval()
                diskSpaceMonitor.stop()
                logMaintenance.take().closeLogs(epoch: epoch, done)
            }
        }
    }
}

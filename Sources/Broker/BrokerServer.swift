internal import ClusterMembership
public import Configuration
internal import Controller
internal import KRaftServer
internal import KafkaAPIs
internal import LogManager
internal import Metadata
internal import Model
public import Ports
internal import Replicas
internal import Replication
internal import RequestDispatch
internal import RequestPipeline
public import ServerCore
internal import Synchronization
public import Telemetry

/// A running node: broker, controller or both.
///
/// At startup the node checks and locks its directories, binds its listeners, and opens its logs, recovering them after
/// an unclean shutdown. It serves clients once it has replayed its own registration. At shutdown it transfers
/// leadership, closes the logs, and writes the clean shutdown marker last.
public final class BrokerServer: Sendable {
    private let node: Node
    let shards: [LoopBound<Shard>]
    /// A shard without partitions on `World.controllerListenerLoop`, which serves the controller listeners.
    let listenerShard: LoopBound<Shard>?
    let cluster: LoopBound<ClusterLink>
    private let upkeep: LoopBound<Upkeep>
    private let listeners: [any Listener]

    /// Starts a node.
    ///
    /// - Parameters:
    ///   - facts: Returns operating system statistics of the process for `/metrics`, or nil if unavailable.
    ///   - serving: Called once, on the metadata loop, when the node starts to serve.
    ///   - failed: Called with a message after a fatal error. The caller should print it and exit.
    public static func start(
        _ configuration: NodeConfiguration, world: World, logging: Logging, metrics: Metrics,
        facts: @escaping @Sendable () -> ProcessFacts? = { nil },
        serving: @escaping @Sendable () -> Void,
        failed: @escaping @Sendable (String) -> Void
    ) throws(StartError) -> BrokerServer {
        for warning in configuration.warnings {
            logging.log("config").warn("configuration", ["warning": warning])
        }
        let security = try NodeSecurity(
            configuration, world.transport, log: logging.log("security"))
        let checked = try CheckedStorage.check(
            configuration, world: world, log: logging.log("storage"))
        let node = Node(
            configuration: configuration, world: world, clusterID: checked.clusterID,
            logging: logging, metrics: metrics, security: security, facts: facts)
        if let trouble = node.logins.trouble { throw StartError(trouble) }
        return try BrokerServer(node, checked, serving: serving, failed: failed)
    }

    private init(
        _ node: Node, _ checked: CheckedStorage, serving: @escaping @Sendable () -> Void,
        failed: @escaping @Sendable (String) -> Void
    ) throws(StartError) {
        self.node = node
        let brokerStorage = BrokerStorage(directories: checked.handles)
        let group = ShardGroup(
            node.world.dataLoops.enumerated().map { index, loop in
                Shard(index: index, loop: loop, node: node, storage: brokerStorage)
            })
        let shards = group.shards
        self.shards = shards
        let listening = node.world.controllerListenerLoop.map { loop in
            Shard(index: shards.count, loop: loop, node: node, storage: brokerStorage)
        }
        let listenerShard = listening.map { LoopBound($0, on: $0.context.loop) }
        self.listenerShard = listenerShard
        // Bind before modifying anything on disk. New connections wait in the kernel's backlog.
        listeners = try Self.listen(node, shards, listenerShard, brokerStorage, .served)
        let storage: NodeStorage
        let link: ClusterLink
        do throws(StartError) {
            storage = try NodeStorage.open(
                checked, world: node.world, log: node.logging.log("storage"))
            link = try Self.makeLink(
                node, storage, group, listening.map { LoopBound($0, on: $0.context.loop) },
                brokerStorage)
        } catch {
            for listener in listeners { listener.close() }
            throw error
        }
        cluster = LoopBound(link, on: node.world.metadataLoop)
        upkeep = LoopBound(
            Upkeep(node: node, shards: group.logOwners, directories: checked.replicaDirectories),
            on: node.world.metadataLoop)
        wire(
            group, LoopBound(link, on: node.world.metadataLoop), checked.replicaDirectories,
            serving: serving, failed: failed)
    }

    private func wire(
        _ group: ShardGroup, _ controlPlane: LoopBound<any ControlPlaneClient>,
        _ directories: [OpenDirectory], serving: @escaping @Sendable () -> Void,
        failed: @escaping @Sendable (String) -> Void
    ) {
        let (node, shards, cluster, upkeep) = (node, shards, cluster, upkeep)
        for shard in shards {
            shard.post { shard in
                shard.connect(to: group)
                shard.connect(to: cluster, as: controlPlane)
                shard.start()
                shard.cleaningManager.startCleaning()
            }
        }
        listenerShard?.post { $0.connect(to: cluster, as: controlPlane) }
        let loading = LogLoading(
            node: node, shards: group.logReceivers, directories: directories,
            now: node.world.dataLoops[0].wallTime
        ) { outcome in
            cluster.post { link in
                node.logsLeft = 0
                if let fault = outcome.fault {
                    failed(fault)
                    return
                }
                // Persist any data loss before rewriting the checkpoints, which are the evidence of that loss.
                link.logsLoaded(after: outcome.previousRun)
                upkeep.take().start()
            }
        }
        cluster.post { link in
            link.failed = failed
            link.checkpointsWanted = { upkeep.take().checkpointsWanted() }
            link.serving = {
                node.log.info("started", Self.startedFields(node.configuration))
                serving()
            }
            link.start()
            LoadingWatch(loading, node).start()
            if !node.configuration.isBroker { link.serving?() }
        }
        node.logsLeft = .max
        loading.start()
    }

    /// Returns log fields with Kafka's startup message, which scripts and test containers wait for.
    private static func startedFields(_ configuration: NodeConfiguration) -> LogFields {
        let node = configuration.nodeID.rawValue
        var words = "[KafkaRaftServer nodeId=\(node)] Kafka Server started"
        if configuration.settings.fromFile["zookeeper.connect"] != nil {
            words += ", [KafkaServer id=\(node)] started (kafka.server.KafkaServer)"
        }
        return [
            "node": node,
            "kafkaMessage": configuration.isBroker
                ? "Transitioning from RECOVERY to RUNNING, \(words)" : words,
        ]
    }

    // MARK: Parts

    private static func makeLink(
        _ node: Node, _ storage: NodeStorage, _ group: ShardGroup,
        _ listenerShard: LoopBound<any MetadataListener>?, _ brokerStorage: BrokerStorage
    ) throws(StartError) -> ClusterLink {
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
                seed: node.world.entropy.next())
        } catch {
            throw StartError(error.description)
        }
        if node.logins.needsCredentials {
            do throws(MetadataStoreError) {
                let credentials = try quorum.storedCredentials(storage.bootstrap)
                for shard in shards { shard.post { $0.credentialsChanged(credentials) } }
                listenerShard?.post { $0.credentialsChanged(credentials) }
            } catch {
                throw StartError(error.description)
            }
        }
        let controller = configuration.isController ? makeController(node, quorum, storage) : nil
        var registration: BrokerLifecycle.Registration?
        if configuration.isBroker {
            let isDurable = configuration.settings.flag("log.flush.before.ack")
            let marks = [FeatureName.martlet] + (isDurable ? [] : [FeatureName.martletMemory])
            registration = BrokerLifecycle.Registration(
                brokerID: configuration.nodeID, clusterID: storage.clusterID,
                incarnationID: UUID.random { node.world.entropy.next() },
                endpoints: configuration.advertisedListeners,
                features: SupportedFeatures.all.map { ($0.name, $0.levels) }
                    + marks.map { ($0, 0...1) },
                rack: configuration.rack,
                directories: brokerStorage.directories.map(\.id).filter { $0 != .lost })
        }
        return ClusterLink(
            node: node, shards: shards, quorum: quorum, controller: controller,
            registration: registration, storage: brokerStorage, listenerShard: listenerShard,
            logOwners: group.logOwners)
    }

    private static func makeController(
        _ node: Node, _ quorum: RaftDriver, _ storage: NodeStorage
    ) -> ControllerDriver {
        let configuration = node.configuration
        var settings = ControllerSettings(
            nodeID: configuration.nodeID, clusterID: storage.clusterID,
            broker: configuration.settings)
        settings.martletSession = configuration.brokerSession
        settings.brokerLease = configuration.leaseTerms.leaseMax
        settings.noOpInterval =
            configuration.noOpInterval > .zero ? configuration.noOpInterval : nil
        let isBalancing = configuration.settings.flag("auto.leader.rebalance.enable")
        let pause = configuration.settings.int("leader.imbalance.check.interval.seconds")
        settings.balanceInterval = isBalancing ? .seconds(pause) : nil
        settings.uncleanInterval = .milliseconds(
            configuration.settings.int("unclean.leader.election.interval.ms"))
        let driver = ControllerDriver(
            settings, bootstrap: storage.bootstrap, loop: node.world.metadataLoop,
            logging: node.logging, metrics: node.metrics, seed: node.world.entropy.next())
        driver.records = quorum
        driver.confirmsLeadershipOnDemand = !configuration.hasFrequentNoOps
        return driver
    }

    private static func listen(
        _ node: Node, _ shards: [LoopBound<Shard>], _ listenerShard: LoopBound<Shard>?,
        _ storage: BrokerStorage, _ table: APITable
    ) throws(StartError) -> [any Listener] {
        let configuration = node.configuration
        var listeners: [any Listener] = []
        do throws(NetworkError) {
            for endpoint in configuration.controllerListeners {
                let context = ListenerContext(name: endpoint.listener, kind: .controller)
                let serving = listenerShard.map { [$0] } ?? shards
                listeners.append(try listen(on: endpoint, context, node, serving, table))
            }
            for endpoint in configuration.brokerListeners {
                let context = ListenerContext(name: endpoint.listener, kind: .broker)
                listeners.append(try listen(on: endpoint, context, node, shards, table))
            }
            if let http = try listenForMetrics(node, storage) { listeners.append(http) }
        } catch {
            for listener in listeners { listener.close() }
            throw StartError(explain(error))
        }
        return listeners
    }

    /// Starts the metrics listener. If the default address is in use, the node logs a warning and runs without it.
    private static func listenForMetrics(
        _ node: Node, _ storage: BrokerStorage
    ) throws(NetworkError) -> (any Listener)? {
        guard let address = node.configuration.httpListener else { return nil }
        do throws(NetworkError) {
            return try MetricsServer.listen(
                host: address.host, port: address.port,
                on: node.world.httpLoop ?? node.world.dataLoops[0],
                transport: node.world.transport, source: .of(node, storage))
        } catch {
            let isDefault = node.configuration.settings.fromFile["http.listener"] == nil
            guard isDefault, error.kind == .addressInUse else { throw error }
            node.log.warn(
                "metricsListenerDisabled",
                [
                    "address": "\(error.address)",
                    "cause":
                        "The address is in use by another process. Change http.listener.",
                ])
            return nil
        }
    }

    private static func listen(
        on endpoint: Endpoint, _ context: ListenerContext, _ node: Node,
        _ shards: [LoopBound<Shard>], _ table: APITable
    ) throws(NetworkError) -> any Listener {
        let settings = node.configuration.settings
        var options = SocketOptions(
            framing: .lengthPrefixed(limit: node.configuration.requestMaxBytes),
            tls: node.security.tls(of: endpoint.listener),
            sendBufferBytes: settings.int("socket.send.buffer.bytes"),
            receiveBufferBytes: settings.int("socket.receive.buffer.bytes"),
            backlog: settings.int("socket.listen.backlog.size"),
            idleLimit: node.configuration.connectionsMaxIdle,
            refusesFrom: node.configuration.limitsConnections(to: context)
                ? .noneForClients : .noneForConnections)
        options.usesDescriptorReserve = { shards[0].take().connectionManager.expectsBrokers(on: context) }
        options.connectionRejected = {
            shards[0].take().context.metrics.network.listener(context.name).connectionRefused(.descriptors)
        }
        // Two listeners may share a port if each has an address family of its own (KIP-797).
        let endpoints = node.configuration.brokerListeners + node.configuration.controllerListeners
        options.wildcardIsDualStack =
            endpoint.port == 0 || endpoints.count { $0.port == endpoint.port } == 1
        let listener = try node.world.transport.listen(
            host: endpoint.host, port: endpoint.port, options: options,
            loops: shards.map(\.loop)
        ) { connection in
            guard let home = shards.first(where: { $0.loop === connection.loop }) else {
                preconditionFailure("A connection was accepted on a loop that has no shard.")
            }
            // Reject clients until the broker has caught up, because it would report an empty cluster.
            guard context.kind == .controller || node.isOpen else { return nil }
            let shard = home.take()
            return shard.connectionManager.admit(connection, to: context) {
                RequestServer(listener: context, shard: shard, table: table)
            }
        }
        node.boundPorts.withLock { $0[endpoint.listener] = listener.port }
        if endpoint.port == 0 {
            node.log.info(
                "portAssigned", ["listener": endpoint.listener, "port": Int(listener.port)])
        }
        return listener
    }

    private static func explain(_ error: NetworkError) -> String {
        switch error.kind {
        case .addressInUse:
            "\(error.address) is in use by another process. Stop that process, or change "
                + "listeners (or http.listener) on this node."
        case .addressNotAvailable, .unresolvable:
            "\(error.address) is not an address of this machine. Correct listeners. If clients "
                + "use another host name, listen on 0.0.0.0 and set advertised.listeners."
        case .notPermitted:
            "\(error.address) cannot be bound by this user. Choose a port above 1023."
        default: error.description
        }
    }

    // MARK: Stopping

    /// Performs a controlled shutdown. Calls `done`, on any loop, when the process may exit.
    public func stop(_ done: @escaping @Sendable () -> Void) {
        let upkeep = upkeep
        let listeners = listeners
        node.log.info("stopping", ["node": node.configuration.nodeID.rawValue])
        cluster.post { link in
            let epoch = link.lifecycle?.epoch ?? .none
            link.leave {
                for listener in listeners { listener.close() }
                upkeep.take().closeLogs(epoch: epoch, done)
            }
        }
    }
}

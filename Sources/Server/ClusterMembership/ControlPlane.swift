internal import Bytes
internal import Configuration
internal import Controller
package import InternalRecords
package import KRaftServer
internal import LogDirectories
package import LogManager
internal import LogStorage
package import Metadata
package import Model
package import Ports
package import Raft
package import ServerCore
internal import Telemetry

/// The node's control plane. It consists of the controller, the replay of the metadata log, and all components that
/// send requests to the active controller.
///
/// This object owns every component that runs on the metadata event loop, and must be used only on that loop. Raft and
/// the broker lifecycle manager run on the quorum event loop, so this object calls them only through closures that it
/// queues on that loop.
package final class ControlPlane {
    let node: Node
    package let loop: any EventLoop
    let shards: [LoopBound<any MetadataListener>]
    /// All shards that serve connections: `shards`, plus the shard for the controller listeners if there is one.
    private let servingShards: [LoopBound<any MetadataListener>]
    private let logOwners: [LoopBound<any LogMaintainer>]
    private let stalls: DiskStallMonitor
    private let storage: BrokerStorage
    package let quorum: RaftClient
    package let publisher: MetadataPublisher
    let snapshots: SnapshotGenerator
    /// The controller, or nil if the node does not have the controller role.
    package let controller: ControllerDriver?
    private let balancer: BalancerDriver?
    /// The broker's lifecycle manager, or nil if the node does not have the broker role.
    let lifecycle: LoopBound<BrokerLifecycleManager>?
    private let watchdog: LoopBound<MetadataLoopWatchdog>
    /// The newly generated incarnation ID for this broker's registration. The ID is not used if the broker's previous
    /// process crashed while registering, because the broker then reuses the incarnation ID of that process.
    private let incarnationID: UUID?
    /// The epoch of the broker's current registration, or `.none`.
    package private(set) var brokerEpoch = BrokerEpoch.none
    /// The channel for all controller requests except broker registration and heartbeats.
    let channel: ControllerChannel
    let alterPartitionManager: AlterPartitionManager
    package let producerIDs: ProducerIDManager
    let directoryAssignments: DirectoryAssignmentsManager
    let deletedTopics: DeletedTopicManager
    package let topicCreation: AutoTopicCreationManager
    package let barrier: MetadataBarrier
    package let forwarder: ForwardingManager
    package let isolationMonitor: IsolationMonitor?
    private let peerProber: PeerProber?
    private let voterProber: PeerProber?
    private let connectivity: ConnectivityMonitor?
    private let controllerRegistration: ControllerRegistrationManager?
    /// The log directories whose registration file is still being written. `whenPersisted` runs when all of these
    /// writes have finished.
    private var pendingDirectories: Set<DirectoryID> = []
    private var whenPersisted: (() -> Void)?
    private var persistGeneration = 0
    private var isShuttingDown = false
    /// The callback that completes the controlled shutdown, or nil if no shutdown is in progress.
    private var finishShutdown: (() -> Void)?
    private var publishedKRaftVersion: Int16 = 0
    /// Called to request that the checkpoint files of the log directories be rewritten soon.
    package var checkpointsRequested: ((CheckpointReason) -> Void)?
    /// Called with the reason after a fatal error.
    package var failed: ((String) -> Void)?
    /// Called once, when the broker can serve clients.
    package var serving: (() -> Void)?

    package init(
        node: Node, shards: [LoopBound<any MetadataListener>], quorum driver: RaftDriver,
        controller: ControllerDriver?,
        registration: BrokerLifecycleManager.Registration?, storage: BrokerStorage,
        listenerShard: LoopBound<any MetadataListener>?, logOwners: [LoopBound<any LogMaintainer>]
    ) {
        self.logOwners = logOwners
        self.storage = storage
        self.node = node
        self.shards = shards
        servingShards = shards + (listenerShard.map { [$0] } ?? [])
        stalls = DiskStallMonitor(
            node: node, shards: logOwners, directories: storage.directories,
            metadataLog: (driver.store.directory, driver.flusher))
        let quorum = RaftClient(driver)
        self.quorum = quorum
        controller?.records = quorum
        self.controller = controller
        balancer = controller.map { BalancerDriver(node: node, controller: $0) }
        loop = node.world.metadataLoop
        let publisher = MetadataPublisher(node: node, shards: shards)
        self.publisher = publisher
        publisher.listenerShard = listenerShard
        publisher.storedEnd = quorum.raft.log.position
        let interval = node.configuration.snapshotInterval
        snapshots = SnapshotGenerator(
            loop: node.world.metadataLoop, store: quorum,
            bytesMax: Int64(node.configuration.snapshotAfterBytes),
            interval: interval > .zero ? interval : nil, image: { publisher.snapshotImage })
        let manager = registration.map {
            BrokerLifecycleManager(registration: $0, node: node, shards: shards, loop: driver.loop)
        }
        lifecycle = manager.map { LoopBound($0, on: driver.loop) }
        incarnationID = registration?.incarnationID
        watchdog = LoopBound(Self.makeWatchdog(node, driver, manager), on: driver.loop)
        let channel = ControllerChannel(
            clientID: "broker-\(node.configuration.nodeID.rawValue)", loop: loop,
            transport: node.world.transport, security: node.controllerSecurity)
        self.channel = channel
        alterPartitionManager = AlterPartitionManager(node: node, channel: channel, shards: shards)
        producerIDs = ProducerIDManager(node: node, channel: channel)
        directoryAssignments = DirectoryAssignmentsManager(node: node, channel: channel)
        deletedTopics = DeletedTopicManager(
            node: node, channel: channel, shards: shards, storage: storage
        ) { publisher.appliedOffset }
        topicCreation = AutoTopicCreationManager(node: node, channel: channel)
        barrier = MetadataBarrier(
            loop: loop, logEndOffset: { [weak quorum] in quorum?.raft.log.end ?? .zero },
            appliedOffset: { publisher.appliedOffset })
        forwarder = ForwardingManager(node: node, channel: channel, barrier: barrier)
        isolationMonitor = IsolationMonitor(node: node, shards: shards) { publisher.image }
        peerProber = PeerProber.ofBrokers(node: node) { publisher.image }
        voterProber = PeerProber.ofVoters(node: node, quorum: quorum)
        connectivity = ConnectivityMonitor(node: node) { publisher.image }
        controllerRegistration = controller.map { _ in
            ControllerRegistrationManager(node: node, channel: channel) { publisher.image }
        }
        if let manager { attach(manager, to: driver) }
    }

    /// References to the Raft driver and to the brokers' heartbeat sessions. Request handlers use these references
    /// directly, so that they need not wait for the metadata loop.
    package var quorumAccess: QuorumAccess {
        QuorumAccess(driver: quorum.driver, sessions: controller?.sessions)
    }

    private static func makeWatchdog(
        _ node: Node, _ driver: RaftDriver, _ lifecycle: BrokerLifecycleManager?
    ) -> MetadataLoopWatchdog {
        MetadataLoopWatchdog(
            loop: driver.loop, metadataLoop: node.world.metadataLoop, log: node.log
        ) { isHung in
            lifecycle?.isSuspended = isHung
            driver.handle { raft, now, effects in
                raft.setApplicationHung(isHung, now: now, &effects)
            }
        }
    }

    /// Enables a check for nodes that were restored from a backup (`RestorePlanCheck`). All nodes of a cluster must
    /// have been restored with the same restore point and the same replica placement. If this node's values differ from
    /// the cluster's values, the check stops the node.
    ///
    /// - Parameter bootstrap: The metadata records that contain this node's restore point and replica placement.
    package func checkRestorePlan(in bootstrap: [MetadataRecord]) {
        publisher.restorePlanCheck = RestorePlanCheck(bootstrap: bootstrap)
        publisher.failed = { [weak self] in self?.failed?($0) }
    }

    package func start() {
        quorum.listener = self
        quorum.failed = { [weak self] in self?.failed?($0) }
        channel.negotiated = { [weak self] versions in
            for shard in self?.servingShards ?? [] {
                shard.post { $0.controllerVersions = versions }
            }
        }
        publisher.appliedOffsetAdvanced = { [weak self] in
            self?.reportMetadataProgress()
            self?.barrier.release()
        }
        publisher.published = { [weak self] in self?.deletedTopics.metadataPublished($0) }
        deletedTopics.checkpointsRequested = { [weak self] in
            self?.checkpointsRequested?(.deletion)
        }
        quorum.driver.post { $0.start() }
        watchdog.post { $0.start() }
        snapshots.start()
        stalls.start()
        isolationMonitor?.start()
        peerProber?.start()
        voterProber?.start()
        connectivity?.start()
    }

    /// True if this broker has lost contact with the active controller, while another broker has reported that it can
    /// still reach the controller.
    package var hasPeerWithController: Bool { connectivity?.peersWithController.isEmpty == false }

    /// Persists the incarnation ID and then registers the broker. Called when all logs are open.
    package func logsLoaded(after run: PreviousBrokerRun) {
        guard !isShuttingDown, let lifecycle,
            let incarnationID = run.pendingIncarnationID ?? incarnationID
        else { return }
        persistRegistration(StoredRegistration(run.epoch, pendingIncarnationID: incarnationID)) {
            [weak self] in
            guard self?.isShuttingDown == false else { return }
            lifecycle.post { $0.start(after: run, as: incarnationID) }
        }
    }

    /// Sets the callbacks that connect `manager` to the Raft driver and to this `ControlPlane`. The manager and the
    /// driver share an event loop. The `ControlPlane` runs on the metadata loop.
    private func attach(_ manager: BrokerLifecycleManager, to driver: RaftDriver) {
        let (me, lifecycle) = (WeakLoopBound(self, on: loop), LoopBound(manager, on: driver.loop))
        let listener = node.configuration.controllerListenerNames.first ?? ""
        driver.leaderChanged = { [weak manager] leader, address in
            manager?.controllerChanged(
                to: leader,
                address.map { Endpoint(listener: listener, host: $0.host, port: $0.port) })
        }
        manager.offlineDirectories = storage.directories.filter(\.isOffline).map(\.id)
        manager.quorumFailureCause = { [weak driver] in driver?.clusterIDMismatch }
        manager.registered = { epoch in me.post { $0.registered(epoch) } }
        manager.registrationLost = { me.post { $0.brokerEpoch = .none } }
        manager.duplicateRejected = { hasReachedController in
            me.post { $0.isolateDuplicateController(hasReachedController: hasReachedController) }
        }
        manager.readyToServe = { me.post { $0.serving?() } }
        manager.shutdownCompleted = { me.post { $0.finishShutdown?() } }
        manager.failed = { cause in me.post { $0.lifecycleFailed(cause) } }
        manager.storageCheckRequested = { me.post { $0.stalls.check() } }
        peerProber?.resultsChanged = { results in lifecycle.post { $0.peerReachability = results } }
        publisher.dynamicConfigs.endpointsChanged = { endpoints in
            lifecycle.post { $0.advertise(endpoints) }
        }
        publisher.logComparisonMayHaveStarted = { lifecycle.post { $0.sendHeartbeat() } }
        stalls.checked = { [weak self] isStalled in
            let hasActivePeer = isStalled && self?.hasActivePeer == true
            lifecycle.post { $0.storageChecked(isStalled: isStalled, hasActivePeer: hasActivePeer) }
        }
    }

    private func lifecycleFailed(_ cause: String) {
        if let finishShutdown { finishShutdown() } else { failed?(cause) }
    }

    private func reportMetadataProgress() {
        guard let lifecycle else { return }
        let progress = BrokerLifecycleManager.MetadataProgress(
            appliedOffset: publisher.appliedOffset, cordonedDirectories: cordonedDirectories,
            isUnfencedOnAllShards: publisher.isUnfencedOnAllShards)
        lifecycle.post { $0.metadataApplied(progress) }
    }

    /// The IDs of the directories in `cordoned.log.dirs`, or nil if `metadata.version` does not support cordoning.
    private var cordonedDirectories: [DirectoryID]? {
        let image = publisher.image
        guard image.metadataVersion.hasCordonedDirectories else { return nil }
        let broker = ConfigResource(.broker, Identifier(node: node.configuration.nodeID))
        let name = CordonedLogDirs.settingName
        let cordoned = CordonedLogDirs(
            image.config(name, of: broker) ?? node.configuration.settings.fromFile[name])
        return storage.directories.filter { $0.id != .lost && cordoned.contains($0.path) }.map(\.id)
    }

    /// True if another broker is unfenced and not shutting down.
    private var hasActivePeer: Bool {
        publisher.image.allBrokers.contains { $0.isActive && $0.id != node.configuration.nodeID }
    }

    private func registered(_ epoch: BrokerEpoch) {
        brokerEpoch = epoch
        alterPartitionManager.brokerEpoch = epoch
        persistRegistration(StoredRegistration(epoch)) { [weak self] in
            self?.lifecycle?.post { $0.registrationPersisted(epoch) }
        }
        producerIDs.brokerEpoch = epoch
        directoryAssignments.brokerEpoch = epoch
        deletedTopics.brokerEpoch = epoch
        publisher.registered(at: epoch)
        for shard in shards { shard.post { $0.brokerRegistered(at: epoch) } }
    }

    /// Writes the registration to every online directory and then calls `done`. If a restart finds it in all
    /// directories, the broker still has all data acknowledged under that registration, even after a crash.
    private func persistRegistration(
        _ registration: StoredRegistration, then done: @escaping () -> Void
    ) {
        let fileSystem = node.world.fileSystem
        let all = storage.directories
        let online = all.filter { !$0.isOffline }
        persistGeneration += 1
        let number = persistGeneration
        pendingDirectories = Set(online.map(\.id))
        whenPersisted = done
        let me = LoopBound(self, on: loop)
        for handle in online {
            let file = RegistrationFile(in: handle.path, on: fileSystem)
            handle.flusher.perform { [node] in
                var failure: FileError?
                do throws(FileError) {
                    if registration.isAccepted { try LocationMarker(of: handle.path, node).write() }
                    try file.replace(with: registration, all)
                } catch {
                    failure = error
                }
                let cause = failure
                me.post { controlPlane in
                    if let cause { controlPlane.registrationWriteFailed(in: handle, cause) }
                    if controlPlane.persistGeneration == number {
                        controlPlane.registrationWritten(handle.id)
                    }
                }
            }
        }
        if online.isEmpty { registrationWritten(.lost) }
    }

    private func registrationWritten(_ directory: DirectoryID) {
        pendingDirectories.remove(directory)
        guard pendingDirectories.isEmpty, let done = whenPersisted else { return }
        whenPersisted = nil
        done()
    }

    /// Takes a directory offline after its registration file could not be written, so that a restart does not rely on
    /// the stale file.
    private func registrationWriteFailed(in handle: LogDirectoryHandle, _ cause: FileError) {
        handle.fail(.file(cause), log: node.log, notifying: logOwners[0])
    }

    /// Removes the broker epoch from the registration file in each log directory. Called before the broker requests a
    /// controlled shutdown.
    ///
    /// The removal ensures that an interrupted shutdown counts as unclean. A shutdown counts as clean if the restarted
    /// broker reports its previous epoch. The broker reads that epoch from the clean shutdown marker or from the
    /// registration file. If the broker is killed during the shutdown, neither file has the epoch.
    private func withdrawStoredRegistration(then completion: @escaping () -> Void) {
        var missing = 1
        let directoryDone = {
            missing -= 1
            if missing == 0 { completion() }
        }
        let bound = LoopBound(directoryDone, on: loop)
        let (fileSystem, all) = (node.world.fileSystem, storage.directories)
        for handle in all where !handle.isOffline {
            missing += 1
            let file = RegistrationFile(in: handle.path, on: fileSystem)
            handle.flusher.perform { [log = node.log] in
                do throws(FileError) {
                    try file.withdraw(keeping: all)
                } catch {
                    log.warn(
                        "registrationFileWriteFailed", ["directory": handle.path, "cause": error])
                }
                bound.post { $0() }
            }
        }
        directoryDone()
    }

    package func directoryFailed(_ id: DirectoryID) {
        // A combined node keeps running, because the quorum may need its vote.
        if !node.configuration.isController, storage.directories.allSatisfy(\.isOffline) {
            return fail("All log directories have failed. Repair the disks, and restart the node.")
        }
        lifecycle?.post { $0.directoryFailed(id) }
        registrationWritten(id)
    }

    /// Transfers this node's partition and quorum leadership and then calls `done`. Repeated calls have no effect.
    package func shutDown(_ done: @escaping () -> Void) {
        guard !isShuttingDown else { return }
        isShuttingDown = true
        var isDone = false
        let finish = { [weak self] in
            guard !isDone else { return }
            isDone = true
            self?.resignAndStop(done)
        }
        guard let lifecycle, node.configuration.settings.flag("controlled.shutdown.enable") else {
            finish()
            return
        }
        finishShutdown = finish
        withdrawStoredRegistration { [weak self] in
            self?.letFollowersCatchUp { lifecycle.post { $0.beginControlledShutdown() } }
        }
        // A controller that cannot be reached must not keep a node from stopping.
        loop.scheduleTimer(at: loop.now + Self.controlledShutdownTimeout, finish)
        abortIfNoController(since: loop.now, finish)
    }

    /// Before a controlled shutdown, lets the followers catch up in all partitions that this broker leads. Calls
    /// `completion` when every shard is ready to transfer the leadership of its partitions.
    private func letFollowersCatchUp(then completion: @escaping () -> Void) {
        var missing = shards.count
        let shardDone = {
            missing -= 1
            if missing == 0 { completion() }
        }
        let bound = LoopBound(shardDone, on: loop)
        for shard in shards { shard.post { $0.beginHandover { bound.post { $0() } } } }
    }

    /// Ends the controlled shutdown early if no controller is known for `controllerAbsenceMax`, for example when the
    /// whole cluster stops.
    private func abortIfNoController(since: Instant, _ finish: @escaping () -> Void) {
        guard loop.now - since < Self.controllerAbsenceMax else {
            finish()
            return
        }
        let isKnown = channel.controller != nil
        loop.scheduleTimer(at: loop.now + .milliseconds(100)) { [weak self] in
            guard let self else { return }
            self.abortIfNoController(since: isKnown ? self.loop.now : since, finish)
        }
    }

    /// How long a controlled shutdown may take before the node stops anyway.
    static let controlledShutdownTimeout = Duration.seconds(10)
    /// How long a stopping node waits for a controller to become known.
    static let controllerAbsenceMax = Duration.seconds(1)

    private func resignAndStop(_ done: @escaping () -> Void) {
        lifecycle?.post { $0.stop() }
        controllerRegistration?.stop()
        deletedTopics.stop()
        let stopped = LoopBound(
            { [weak self] in
                self?.channel.close()
                self?.snapshots.stop()
                done()
            }, on: loop)
        quorum.driver.post { $0.shutDown { stopped.post { $0() } } }
    }
}

extension MetadataRecord {
    fileprivate var affectsControllerRegistration: Bool {
        switch self {
        case .featureLevel, .unregisterController: true
        default: false
        }
    }
}

extension ControlPlane: QuorumListener {
    package func snapshotLoaded(_ records: [MetadataRecord], endingAt position: MetadataPosition) {
        publisher.loadSnapshot(records, endingAt: position)
        controller?.snapshotLoaded(records, endingAt: position)
        publishKRaftVersion()
    }

    /// Publishes `kraft.version` to the shards, which report it to clients. The metadata image does not contain it.
    private func publishKRaftVersion() {
        let level = quorum.raft.log.voters.kraftVersion
        guard level != publishedKRaftVersion else { return }
        publishedKRaftVersion = level
        for shard in servingShards { shard.post { $0.kraftVersion = level } }
    }

    package func committed(_ batches: [CommittedBatch]) {
        let current = quorum.raft.leadership
        for batch in batches {
            publisher.committed(
                batch.records, endingAt: batch.position,
                controller: batch.position.term == current.term ? current.leader : nil)
        }
        for batch in batches {
            controller?.committed(batch.records, endingAt: batch.position)
        }
        for batch in batches { balancer?.committed(batch.records) }
        if batches.contains(where: { $0.records.contains(where: \.affectsControllerRegistration) })
        {
            // A higher metadata.version may support the controller registration that was rejected before, and a
            // running controller registers again after it was unregistered.
            controllerRegistration?.register()
        }
        controllerRegistration?.checkForDuplicate()
        publishKRaftVersion()
    }

    package func leadershipChanged(_ leadership: LeaderAndTerm, address: QuorumAddress?) {
        controller?.leadershipChanged(to: leadership.leader, in: leadership.term)
        let listener = node.configuration.controllerListenerNames.first ?? ""
        let endpoint = address.map { Endpoint(listener: listener, host: $0.host, port: $0.port) }
        channel.controllerChanged(to: leadership.leader, endpoint, awaitsResponses: true)
        if leadership.leader != nil { controllerRegistration?.register() }
        // A controller-only node is ready while it knows the quorum leader. On a broker, `BrokerServer` sets `isOpen`.
        if !node.configuration.isBroker { node.isOpen = leadership.leader != nil }
        let leader = leadership.leader
        for shard in servingShards { shard.post { $0.controllerID = leader } }
    }

    package func leadershipActive(
        in term: Term, after predecessor: PreviousLeaderExit?, wipedVoters: [BrokerID]
    ) {
        controller?.leadershipActive(in: term, after: predecessor)
        controller?.fenceWipedBrokers(wipedVoters)
        balancer?.controllerActivated()
    }
}

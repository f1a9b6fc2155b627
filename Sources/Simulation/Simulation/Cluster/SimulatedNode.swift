internal import Broker
internal import Configuration
internal import Health
internal import InternalRecords
internal import InvariantChecking
internal import LogDirectories
internal import LogIntegrity
internal import LogStorage
public import Metadata
internal import MirrorRuntime
internal import Mirroring
public import Model
internal import Ports
internal import Replication
internal import ServerCore
public import SimulatedIO
internal import Telemetry
internal import TieredStorage

/// A host with a disk, on which one node of the cluster can be started, crashed and restarted.
public final class SimulatedNode: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    public let id: BrokerID
    public let role: ClusterSpec.Role
    public let disk: SimulatedDisk
    public let host: String
    /// True for a second node with the ID of another node. The checker tracks nodes by ID, so it does not observe a
    /// duplicate.
    private let isDuplicate: Bool
    /// The host's wall clock.
    public let clock = WallClock()
    /// The id of the metadata log directory. It changes when the disk is replaced.
    public private(set) var directoryID: DirectoryID
    /// The node's log directories. The first one holds the metadata log.
    public let directories: [String]
    private let configuration: NodeConfiguration
    private let network: SimulatedNetwork
    private let time: VirtualTime
    private let checker: InvariantChecker
    private let timeline: Timeline
    private var entropy: PRNG
    /// The sequence number of the node's current process, starting at 1 and incremented on each restart.
    private(set) var incarnation = 0
    private var process: SimulatedProcess?
    private let hasListenerLoop: Bool
    private var threadCounts: ThreadCounts
    /// One entry for each process that has run on this node, oldest first. An entry holds the process's server and all
    /// its event loops. In `loops`, the event loops that serve partitions come first.
    private var servers: [(server: BrokerServer, loops: [SimulatedLoop])] = []
    /// The bucket of the node's tiered storage, or nil if the node has no tiered storage.
    var objectStore: SimulatedObjectStore?
    /// `start` has no effect before this time. The simulation uses this property to keep a node down.
    var absentUntil = Instant.zero
    /// The code paths that log recovery has taken on this node. Tests use this set to find the paths that they never
    /// reach.
    private(set) var recoveryBranches: Set<RecoveryBranch> = []
    /// The metrics of the node's latest process.
    private(set) var metrics = Metrics()
    /// True while the node serves clients.
    public private(set) var isServing = false
    /// True from a power loss until the node has started successfully, and has therefore recovered its metadata log.
    private var needsRecoveryFromPowerLoss = false
    /// True if the node's disk was replaced with an empty disk at some time.
    private(set) var hasReplacedDisk = false
    /// The error with which the node exited on its own, or nil.
    public private(set) var failure: String?

    init(
        _ member: ClusterSpec.Member, of plan: ClusterSpec, configuration: NodeConfiguration,
        threadCounts: ThreadCounts, network: SimulatedNetwork, seed: UInt64,
        checker: InvariantChecker, timeline: Timeline
    ) {
        self.threadCounts = threadCounts
        host = member.host
        isDuplicate = member.duplicateNumber != nil
        directories = plan.directories
        hasListenerLoop = plan.hasControllerListenerLoop && member.role.isController
        id = member.id
        role = member.role
        self.configuration = configuration
        self.network = network
        self.checker = checker
        self.timeline = timeline
        time = network.time
        var random = PRNG(seed: seed)
        disk = SimulatedDisk(time: network.time, seed: random.next())
        if let bytes = plan.diskBytes { disk.totalBytes = bytes }
        directoryID = DirectoryID(UUID.random { random.next() })
        entropy = random
        if !isDuplicate { checker.register(id, disk, directoryID, directories) }
    }

    public var isRunning: Bool { process?.isAlive == true }
    public var isPaused: Bool { process?.isPaused == true }
    /// True if the node considers itself the quorum leader. Fault injection uses this to choose its targets.
    public private(set) var isController = false

    /// The metadata image that the node published most recently.
    public private(set) var metadata: MetadataImage?

    /// Returns the sorted paths of the files in a replica's partition directory whose names end in `suffix`. The result
    /// omits the files that the node has set aside.
    func paths(of partition: TopicPartition, endingIn suffix: String) -> [String] {
        directories.map { "\($0)/\(partition)" }.flatMap { path in
            (disk.directory(at: path)?.entries.keys.filter { $0.hasSuffix(suffix) } ?? []).sorted()
                .map { "\(path)/\($0)" }
        }
    }

    /// Replays the journals of a stopped node, so that the segment files contain all batches from the journals. The
    /// journals stay unchanged.
    func restoreSegmentsFromJournals() {
        let fileSystem = SimulatedFileSystem(
            disk, SimulatedProcess(host: host, time: time, clock: clock))
        for directory in directories {
            do throws(LogError) {
                _ = try JournalRecovery(of: directory, among: directories, on: fileSystem)
            } catch {
                timeline.add(
                    "node \(id.rawValue) cannot restore the segments of \(directory): \(error)")
            }
        }
        disk.writeBack()
    }

    // MARK: Formatting

    /// Formats the node's directories, as `storage format` does.
    ///
    /// - Parameter voters: The initial voters of a dynamic quorum. Empty for a static quorum.
    func format(clusterID: String, voters: [VotersRecord.Voter]) {
        let installer = SimulatedProcess(host: host, time: time, clock: clock)
        let fileSystem = SimulatedFileSystem(disk, installer)
        do {
            try fileSystem.createDirectory(NodeLayout.dataDirectory, withParents: true)
            try fileSystem.syncDirectory("/")
            try SnapshotStore.writeBootstrap(
                try BootstrapSnapshots.bytes(now: time.wallTime), in: NodeLayout.dataDirectory,
                on: fileSystem)
            if !voters.isEmpty {
                let store = SnapshotStore(in: NodeLayout.dataDirectory, on: fileSystem)
                var writer = try store.create(OffsetAndEpoch(offset: .zero, epoch: .zero))
                try writer.append(try BootstrapSnapshots.voters(voters, now: time.wallTime))
                try writer.freeze()
                try fileSystem.syncDirectory(NodeLayout.dataDirectory)
            }
            let properties = MetaProperties(
                clusterID: clusterID, nodeID: id, directoryID: directoryID)
            try properties.write(in: NodeLayout.dataDirectory, on: fileSystem, now: time.wallTime)
            for directory in directories.dropFirst() {
                try fileSystem.createDirectory(directory, withParents: true)
                try fileSystem.syncDirectory("/")
                let properties = MetaProperties(
                    clusterID: clusterID, nodeID: id,
                    directoryID: DirectoryID(UUID.random { entropy.next() }))
                try properties.write(in: directory, on: fileSystem, now: time.wallTime)
            }
        } catch {
            preconditionFailure("cannot format an empty disk: \(error)")
        }
        installer.end()
    }

    /// This node's entry in a `VotersRecord`.
    var asVoter: VotersRecord.Voter {
        let endpoint = VotersRecord.Endpoint(
            name: "CONTROLLER", host: host, port: NodeLayout.controllerPort)
        return VotersRecord.Voter(
            voterID: id.rawValue, voterDirectoryID: directoryID.uuid, endpoints: [endpoint],
            kRaftVersionFeature: .init(minSupportedVersion: 0, maxSupportedVersion: 1))
    }

    /// Replaces the disk with an empty one and formats it, as an operator would after a disk failure. Kafka requires a
    /// new directory id, so `keepsDirectoryID` simulates an operator error.
    public func replaceDisk(keepsDirectoryID: Bool = false) {
        losePower()
        hasReplacedDisk = true
        let former = disk.wipe()
        disk.recover()
        if !keepsDirectoryID { directoryID = DirectoryID(UUID.random { entropy.next() }) }
        timeline.add("node \(id.rawValue) has an empty disk")
        checker.diskReplaced(id, former, for: disk, directoryID)
        format(clusterID: SimulatedCluster.clusterID, voters: [])
    }

    /// Returns the disk to the state of `snapshot`, as an operator does who restores a volume snapshot.
    public func restoreDisk(from snapshot: SimulatedDisk) {
        losePower()
        disk.restore(snapshot)
        timeline.add("node \(id.rawValue) has a disk that was restored from a snapshot")
        if !isDuplicate { checker.diskRestored(id) }
    }

    // MARK: Process lifecycle

    /// Starts the process. The node serves clients later, once it has joined the cluster.
    public func start() {
        guard !isRunning, time.now >= absentUntil else { return }
        incarnation += 1
        failure = nil
        metrics = Metrics()
        network.hostStarted(host)
        let process = SimulatedProcess(host: host, time: time, clock: clock)
        self.process = process
        disk.processStarts()
        let loopCount = threadCounts.nextLoopCount()
        let loops = (0...loopCount + (hasListenerLoop ? 2 : 1)).map { index in
            SimulatedLoop(process, number: loopNumber(index))
        }
        let dataLoops = Array(loops[..<loopCount])
        let (metadataLoop, quorumLoop) = (loops[loopCount], loops[loopCount + 1])
        let world = NodeEnvironment(
            fileSystem: SimulatedFileSystem(disk, process),
            transport: SimulatedTransport(network, process),
            entropy: SimulatedEntropy(seed: entropy.next()), dataLoops: dataLoops,
            metadataLoop: metadataLoop,
            controllerListenerLoop: hasListenerLoop ? loops.last : nil)
        timeline.add("node \(id.rawValue) starts, incarnation \(incarnation), \(loopCount) loops")
        do throws(StartError) {
            let server = try BrokerServer.start(
                configuration, world: world, quorumLoop: quorumLoop, logging: logging(),
                metrics: metrics,
                processStats: { nil },
                tieredStorage: objectStore?.backend(for: process, in: world, configuration),
                mirroring: ClusterMirrorBackend(configure: { _, _ in [] }),
                serving: { [weak self] in self?.isServing = true },
                failed: { [weak self] cause in self?.failed(process, cause) })
            servers.append((server, loops))
            needsRecoveryFromPowerLoss = false
            if !isDuplicate { watch(server, dataLoops, metadataLoop, quorumLoop) }
        } catch {
            failed(process, error.description)
        }
    }

    /// Posts `work` to the broker's first loop. Tests use this for operations that no client API offers.
    func run(_ work: @escaping @Sendable (BrokerServer) -> Void) {
        guard isRunning, let (server, loops) = servers.last else { return }
        loops[0].post { work(server) }
    }

    /// Runs `work` synchronously in the context of the node's Raft event loop. Does nothing if the node is not running.
    /// `work` must not change any state.
    func runOnQuorumLoop(_ work: (BrokerServer) -> Void) {
        guard isRunning, let (server, loops) = servers.last else { return }
        _ = time.run(as: loops[loops.count - (hasListenerLoop ? 2 : 1)]) { work(server) }
    }

    /// True if the broker holds a valid lease. The lease is the period in which the broker can assume that it has not
    /// been replaced as a leader. During that period, the broker may acknowledge `acks=1` writes without waiting for
    /// its followers.
    var holdsLease: Bool {
        guard isRunning, let (server, loops) = servers.last else { return false }
        var status: ShardStatus?
        _ = time.run(as: loops[0]) { status = server.shardStatus(on: loops[0]) }
        return status?.hasLease == true
    }

    /// Stalls only the metadata loop. This simulates the processing of a very large metadata change.
    public func stallMetadataLoop(for duration: Duration) {
        guard isRunning, let loops = servers.last?.loops else { return }
        timeline.add("node \(id.rawValue)'s metadata loop stalls for \(duration.inMilliseconds) ms")
        loops[loops.count - (hasListenerLoop ? 3 : 2)].stall(for: duration)
    }

    /// Returns the cluster state from which this node computes its health metrics, or nil if the node is not running.
    func observeHealth() -> ClusterHealthData? {
        guard isRunning else { return nil }
        return servers.last?.server.observeHealth { loop, work in _ = time.run(as: loop, work) }
    }

    /// Releases the resources of all incarnations at the end of the simulation.
    func end() {
        for (server, loops) in servers {
            for loop in loops { _ = time.run(as: loop) { server.breakReferenceCycles(on: loop) } }
        }
        servers = []
    }

    private func loopNumber(_ index: Int) -> UInt64 {
        UInt64(id.rawValue) * 1_000_000 + UInt64(incarnation) * 100 + UInt64(index)
    }

    private func logging() -> Logging {
        let name = "node \(id.rawValue)" + (isDuplicate ? " (duplicate)" : "")
        // Always use the same log level, even if the simulation does not record the log lines in `timeline`. The logger
        // starts timers to summarize partition events, and the level affects these timers. A different level would
        // change the sequence of simulated events.
        return Logging(
            level: .info,
            clock: { [time, clock] in clock.time(at: time) }
        ) { [timeline] line in
            timeline.add("\(name) \(line)")
        }
    }

    private func watch(
        _ server: BrokerServer, _ dataLoops: [SimulatedLoop], _ metadataLoop: SimulatedLoop,
        _ quorumLoop: SimulatedLoop
    ) {
        let incarnation = InvariantChecker.Incarnation(node: id, number: incarnation)
        metadataLoop.afterTurn = { [unowned self] in observeMetadataLoop(at: server, incarnation) }
        quorumLoop.afterTurn = { [unowned self] in observeQuorumLoop(at: server, incarnation) }
        for loop in dataLoops { watch(server, loop, incarnation) }
    }

    private func observeQuorumLoop(
        at server: BrokerServer, _ incarnation: InvariantChecker.Incarnation
    ) {
        let status = server.quorumStatus
        if self.incarnation == incarnation.number, isRunning { isController = status.isLeader }
        checker.observe(status, of: incarnation) { server.quorumVoters }
    }

    private func observeMetadataLoop(
        at server: BrokerServer, _ incarnation: InvariantChecker.Incarnation
    ) {
        if let wrong = server.controllerValidationError {
            checker.report(.decisionsAreSound, "node \(id.rawValue): \(wrong)")
        }
        guard metadata?.position.lastOffset != server.metadataOffset else { return }
        let image = server.metadataImage
        metadata = image
        checker.observe(image, of: incarnation.node)
    }

    private func watch(
        _ server: BrokerServer, _ loop: SimulatedLoop, _ incarnation: InvariantChecker.Incarnation
    ) {
        // The last observed state of each replica, in the loop's iteration order. Unchanged replicas are skipped.
        var seen: [ReplicaFingerprint] = []
        var removals: [ObservedRemoval] = []
        var observesRemovals = false
        loop.afterTurn = { [unowned self, checker, disk] in
            guard let shardStatus = server.shardStatus(on: loop) else { return }
            if !exchange(&observesRemovals, with: true) {
                server.observeRemovals(on: loop) {
                    removals.append(ObservedRemoval(of: $1, in: $0, $2, $3))
                }
            }
            defer {
                for var removal in exchange(&removals, with: []) {
                    removal.mayHaveNewerLog = shardStatus.hasOfflineDirectory
                    checker.observe(removal, on: incarnation.node)
                }
            }
            if shardStatus.hasOfflineDirectory, !disk.hasFailed, loop.process.isAlive {
                checker.report(
                    .healthyNodesKeepRunning,
                    "node \(incarnation.node.rawValue) took a healthy directory offline")
            }
            let isSuspect = checker.observe(shardStatus, of: incarnation.node) {
                server.shardImage(on: loop)
            }
            let knownCount = seen.count
            defer {
                if seen.count > knownCount {
                    recoveryBranches.formUnion(server.recoveryBranches(on: loop))
                }
            }
            var (index, directoryWithTail) = (0, String?.none)
            server.forEachReplica(on: loop) { summary, status in
                defer { index += 1 }
                // If the power failed in this event loop iteration, check only leaders. A leader may already have
                // exposed its high watermark. A follower has not, and its disk has just lost some of the data below it.
                guard summary.isLeader || loop.process.isAlive else { return }
                if isSuspect { checker.checkLease(status(), of: incarnation.node) }
                if index < seen.count {
                    guard seen[index] != summary else { return }
                    seen[index] = summary
                } else if index == seen.count {
                    seen.append(summary)
                }
                let status = status()
                if !status.tail.isEmpty { directoryWithTail = status.directory }
                checker.observe(status, of: incarnation)
            }
            if let directoryWithTail, loop.process.isAlive {
                checker.checkTailBudget(of: directoryWithTail, on: incarnation.node)
            }
        }
    }

    private func failed(_ process: SimulatedProcess, _ cause: String) {
        guard process.isAlive else { return }
        timeline.add("node \(id.rawValue) fails: \(cause)")
        if !disk.hasFailed, !isDuplicate {
            checker.report(.healthyNodesKeepRunning, "node \(id.rawValue) exited: \(cause)")
        }
        failure = cause
        process.end()
        ended()
    }

    private func ended(hasLostPower: Bool = false) {
        disk.cancelPowerFailure()
        if hasLostPower { needsRecoveryFromPowerLoss = true }
        if !isDuplicate {
            checker.processEnded(
                on: id, disk, hasLostPower: hasLostPower, isRecovered: !needsRecoveryFromPowerLoss)
        }
        process = nil
        isServing = false
        isController = false
    }

    /// Kills the process, as `kill -9` does. Written data is kept, and the kernel closes the connections.
    public func kill() {
        guard let process else { return }
        timeline.add("node \(id.rawValue) is killed")
        process.end()
        ended()
    }

    /// Begins a controlled shutdown, as SIGTERM does. The process ends when the shutdown is complete.
    public func shutDown() {
        guard let process else { return }
        timeline.add("node \(id.rawValue) begins a controlled shutdown")
        run { [self] server in
            server.stop { [self] in
                time.schedule(after: .microseconds(10)) { [self] in if process.isAlive { kill() } }
            }
        }
    }

    /// Cuts the host's power. Peers are not notified, and unsynced data is lost wholly or partly.
    public func losePower() {
        guard let process else { return }
        timeline.add("node \(id.rawValue) loses power")
        network.hostStopped(host)
        process.end()
        disk.losePower()
        ended(hasLostPower: true)
    }

    /// Schedules a power loss in the middle of an event, after `count` more disk operations.
    public func losePower(afterOperations count: Int) {
        guard let process else { return }
        disk.losePower(afterOperations: count) { [weak self] in
            guard let self, process.isAlive else { return }
            timeline.add("node \(id.rawValue) loses power in the middle of a write")
            network.hostStopped(host)
            process.end()
            disk.losePower()
            ended(hasLostPower: true)
        }
    }

    /// Pauses the process, as SIGSTOP does.
    public func pause() {
        timeline.add("node \(id.rawValue) is paused")
        process?.pause()
    }

    /// Resumes the process, as SIGCONT does.
    public func resume() {
        guard isPaused else { return }
        timeline.add("node \(id.rawValue) is resumed")
        process?.resume()
    }
}

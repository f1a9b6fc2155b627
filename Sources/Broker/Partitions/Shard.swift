internal import Bytes
internal import Configuration
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import Security
internal import Telemetry

/// The state owned by one event loop: its partitions, their replica fetchers and the fetch sessions opened on it.
///
/// A partition's key assigns it to one shard for the life of the process, so partition state needs no locks. There are
/// no weak references to a shard (decision 0062).
final class Shard {
    let index: Int
    let loop: any EventLoop
    let node: Node
    let nodeID: BrokerID
    let metrics: ShardMetrics
    let groupCommit: GroupCommit
    private let gauges: PartitionGauges
    private var cleaner: LogCleaner?
    private var scrubber: LogScrubber?
    /// The metadata as last published to this loop.
    var image = MetadataImage()
    var partitions: [PartitionKey: Partition] = [:]
    /// Logs whose name was found in several directories at startup. They stay here until the metadata is known.
    var duplicateLogs: [Partition] = []
    var sessions: FetchSessionCache
    var fetchers: [FetcherKey: ReplicaFetcher] = [:]
    /// All shards of the node by index, this one included. Set before the loops serve.
    var peers: [LoopBound<Shard>] = []
    /// The node's control plane, which runs on the metadata loop. Set before the loops serve requests.
    var controlPlane: LoopBound<ControlPlane>?
    /// Cached settings of topics that have overrides, by topic name.
    var settingsByTopic: [Identifier: TopicSettings] = [:]
    /// Cached settings shared by all topics without overrides. Nil until first used.
    var defaultTopicSettings: TopicSettings?
    /// The ACL authorizer, or nil if authorization is disabled.
    var authorizer: Authorizer?
    /// The credentials for SCRAM authentication.
    var credentials = ScramCredentials()
    /// The broker configuration, including dynamic overrides.
    var brokerSettings: BrokerSettings {
        didSet { fetchMaxBytes = brokerSettings.int(Self.fetchMaxBytesName) }
    }
    /// The cached value of `fetch.max.bytes`, which every fetch reads.
    private(set) var fetchMaxBytes: Int
    private static let fetchMaxBytesName = "fetch.max.bytes"
    let storage: BrokerStorage
    let turns: TimeSliceScheduler
    var validationQueue = OffloadedValidationQueue()
    /// The number of searches by timestamp that are waiting for a background thread.
    var backgroundSearches = 0
    var appendAllowance = AppendWorkBudget()
    /// The bytes of records that the current read may still copy into its response.
    var copyAllowance = Shard.copiedBytesMax
    var tailBatchCache = TailBatchCache()
    /// The partitions whose settings changed in the metadata update that is being applied.
    var partitionsWithNewSettings: [Partition] = []
    /// True if the next image is a full reload (at startup or from a snapshot), so unassigned replicas must be removed.
    var mustReconcile = true
    /// Replicas waiting to be opened because a deleted topic of the same name still occupies their path.
    var unopened: [PartitionKey] = []
    /// True until the first image has been applied. Its replicas predate this process and may already have logs.
    var isFirstImage = true
    /// Replicas that may be in an offline directory or whose log is unreadable. They are not created in another
    /// directory.
    var unplaceable: Set<PartitionKey> = []
    /// The locations of unreadable logs. They are deleted with their topics, so that the topic names can be reused.
    var unreadable: [PartitionKey: (name: TopicPartition, directory: LogDirectoryHandle)] = [:]
    /// Markers of moves between log directories that the controller has not recorded yet.
    var moveMarkers: [ReplicaMoveMarker] = []
    /// The last round in which recovery points were gathered for the checkpoint files.
    var recoveryRound = 0
    /// True once the logs have been closed for shutdown.
    var isClosed = false
    /// The group coordinators of the `__consumer_offsets` partitions that this shard leads.
    var groupCoordinators: [PartitionKey: GroupCoordinator] = [:]
    let groupMetrics: GroupMetrics
    /// The transaction state of this shard.
    private(set) lazy var transactions = ShardTransactions(self)
    /// Looks up the end offset of any partition in the cluster.
    private(set) lazy var endOffsets = EndOffsetClient(self)
    /// The share coordinators of the `__share_group_state` partitions that this shard leads.
    private(set) lazy var shareState = ShardShareCoordinators(self)
    /// Sends requests to the share coordinator of any share partition.
    private(set) lazy var sharePersister = SharePersister(self)
    /// The share group delivery state of the partitions that this shard leads.
    private(set) lazy var shares = SharePartitionManager(self)
    private(set) lazy var descriptors = FileDescriptorLimiter(self)
    private(set) lazy var metadataResponder = MetadataResponder(self)
    private(set) lazy var clientRefresher = ClientMetadataRefresher(self)
    /// The followers that have stopped fetching while this broker has no lease.
    var isolation = LeaderIsolationDetector.Status()
    private(set) lazy var provisionalConnections = ProvisionalConnections(
        loop: loop, descriptorLimit: node.descriptorLimit, loopCount: node.world.dataLoops.count)
    /// The maintenance rounds in progress.
    var rounds: Set<MaintenanceRound> = []
    /// The producers whose last batch failed with a retriable error.
    var retriableErrors = RetriableErrorTracker()
    /// Responses that are waiting for topics to appear in this shard's metadata.
    var topicWaits: [TopicCreationWaiter] = []
    /// The last known active controller.
    var controllerID: BrokerID?
    /// The last known `kraft.version`. It comes from the quorum and is not part of the metadata image.
    var kraftVersion: Int16 = 0
    /// The API versions of the active controller, or nil until this broker has received them.
    var controllerVersions: PeerAPIVersions?
    /// The epoch of this broker's registration, or `.none` until it has registered.
    var brokerEpoch = BrokerEpoch.none

    init(index: Int, loop: any EventLoop, node: Node, storage: BrokerStorage) {
        self.index = index
        self.loop = loop
        self.node = node
        self.storage = storage
        turns = TimeSliceScheduler(on: loop)
        brokerSettings = node.configuration.settings
        fetchMaxBytes = node.configuration.settings.int(Self.fetchMaxBytesName)
        authorizer = node.configuration.authorization.map { Authorizer(beforeAclsLoaded: $0) }
        nodeID = node.configuration.nodeID
        metrics = ShardMetrics(registry: node.metrics, shard: index)
        gauges = PartitionGauges(registry: node.metrics)
        groupMetrics = GroupMetrics(registry: node.metrics)
        groupCommit = GroupCommit(loop: loop, metrics: metrics)
        sessions = FetchSessionCache(
            slots: max(1, node.fetchSessionSlots / node.world.dataLoops.count), shardIndex: index,
            shardCount: node.world.dataLoops.count)
    }

    /// Starts the periodic log cleaner and log scrubber.
    func startCleaning() {
        let cleaner = LogCleaner(shard: self)
        self.cleaner = cleaner
        cleaner.start()
        let scrubber = LogScrubber(shard: self)
        self.scrubber = scrubber
        scrubber.start()
    }

    /// Notifies the log cleaner that a log's corrupt segments have been repaired or replaced.
    func corruptionRepaired(in key: PartitionKey) { cleaner?.markRepaired(key) }

    /// Discards the corruption state of a partition whose log was replaced.
    func logReplaced(_ key: PartitionKey) {
        corruptionRepaired(in: key)
        scrubber?.clearCorruption(key)
    }

    /// Has the scrubber check a range in which a read found corrupt data.
    func reportCorruption(in key: PartitionKey, _ range: Range<Offset>) {
        scrubber?.scheduleUrgentCheck(at: key, range)
    }

    /// Starts the periodic update of this loop's liveness and gauges.
    func start() {
        loop.scheduleTimer(at: loop.now + PartitionGauges.interval) {
            self.node.health.dataLoopRan(self.index, at: self.loop.now)
            self.gauges.count(self)
            self.groupMetrics.updateGauges(
                self.coordinatorsInOrder, work: self.node.coordinatorWork.count)
            self.transactions.updateGauges()
            self.shareState.updateGauges()
            self.shares.countRecords()
            self.start()
        }
    }

    // MARK: Producing

    /// Appends the parts of a Produce request that belong to this shard.
    func produce(_ batch: ShardProduceRequest) {
        var outcomes: [(Int, ProducePartitionResult)] = []
        var waiters: [DelayedProduce] = []
        var waiting: [Partition] = []
        for part in batch.parts {
            guard let partition = partitions[part.key] else {
                outcomes.append(
                    (part.index, rejectionOutcome(missingPartitionOutcome(part.key), to: part)))
                continue
            }
            if defers(part, of: batch) { continue }
            if let error = isolationError(for: part.key, acks: batch.acknowledgement) {
                metrics.produceFailed(topic: partition.name.topic)
                outcomes.append((part.index, rejectionOutcome(error, to: part)))
                continue
            }
            if part.verification != nil, !part.isVerified,
                holdsForVerification(part, of: batch, for: partition)
            {
                continue
            }
            switch partition.append(
                part, acknowledgement: batch.acknowledgement, version: batch.version)
            {
            case .rejected(let outcome):
                metrics.produceFailed(topic: partition.name.topic)
                let error = maskingSequenceError(outcome, of: partition)
                outcomes.append((part.index, rejectionOutcome(error, to: part)))
            case .needsBackgroundValidation: validateOffLoop(part, of: batch, for: partition)
            case .appended(let outcome, let required):
                recordAppended(part)
                if batch.acknowledgement != .all {
                    partition.uncommittedAckEnd = max(partition.uncommittedAckEnd, required)
                }
                guard partition.highWatermark < required,
                    !isLocalAppendSufficient(batch.acknowledgement)
                else {
                    outcomes.append((part.index, outcome))
                    continue
                }
                let waiter = DelayedProduce(
                    requiredOffset: required, index: part.index, operation: batch.operation,
                    outcome: outcome)
                partition.wait(waiter)
                waiters.append(waiter)
                waiting.append(partition)
            }
        }
        if !waiters.isEmpty {
            if batch.acknowledgement == .leader {
                waitForLease(waiters, of: waiting)
            } else {
                expire(waiters, of: waiting, at: batch.deadline)
            }
        }
        if !outcomes.isEmpty {
            let done = outcomes
            batch.operation.runCoalesced { $0.finished(done) }
        }
    }

    /// Returns true if the leader's local append is enough to acknowledge the records. `acks=1` also requires the
    /// lease. A leader without one may have been replaced, and only committed records are sure to survive that.
    private func isLocalAppendSufficient(_ acknowledgement: RequiredAcks) -> Bool {
        switch acknowledgement {
        case .none: true
        // Read the clock again, because the write may have taken a long time.
        case .leader: node.lease.isHeld(at: loop.clock)
        case .all: false
        }
    }

    /// Delays `acks=1` responses until the lease is renewed or the records are committed.
    private func waitForLease(_ waiters: [DelayedProduce], of partitions: [Partition]) {
        whenLeased(unless: { waiters.allSatisfy(\.isDone) }) { isLeased in
            for waiter in waiters { waiter.finish(failure: isLeased ? nil : .notLeaderOrFollower) }
            for partition in partitions { partition.dropExpiredWaiters() }
        }
    }

    private func expire(
        _ waiters: [DelayedProduce], of partitions: [Partition], at deadline: Instant
    ) {
        let timer = loop.scheduleTimer(at: deadline) { [metrics] in
            for waiter in waiters where !waiter.isDone {
                metrics.produceExpired()
                waiter.finish(failure: .requestTimedOut)
            }
            for partition in partitions { partition.dropExpiredWaiters() }
        }
        // The last waiter to finish cancels the timer.
        var open = waiters.count
        for waiter in waiters {
            waiter.finished = { [loop] in
                open -= 1
                if open == 0 { loop.cancelTimer(timer) }
            }
        }
    }

    private func missingPartitionOutcome(_ key: PartitionKey) -> ProducePartitionResult {
        let result = missingPartitionResult(of: key)
        if let topic = image.topic(key.topicID) { metrics.produceFailed(topic: topic.name) }
        var outcome = ProducePartitionResult.failure(result.error)
        outcome.currentLeader = result.currentLeader
        return outcome
    }

    /// Returns the error for a partition that this shard does not host: it is unknown, offline or on another broker.
    func missingPartitionResult(of key: PartitionKey) -> FetchPartitionResult {
        guard let topic = image.topic(key.topicID), let state = topic.partition(key.partition)
        else {
            return .failure(.unknownTopicOrPartition)
        }
        if state.replicas.contains(nodeID) { return .failure(.kafkaStorageError) }
        return .failure(
            .notLeaderOrFollower, leader: .init(id: state.leader ?? .none, epoch: state.leaderEpoch)
        )
    }

    // MARK: Fetching

    /// Reads the parts of a fetch that belong to this shard.
    func read(
        _ parts: [ResolvedFetchPartition], for reader: FetchClient, limit: Int, isFirstRead: Bool
    ) -> [(Int, FetchPartitionResult)] {
        metrics.fetchPartitionsRead.add(Int64(parts.count))
        resetCopyAllowance()
        var remainingBytes = limit
        var isEmpty = true
        var results: [(Int, FetchPartitionResult)] = []
        results.reserveCapacity(parts.count)
        for part in parts {
            guard let partition = partitions[part.key] else {
                results.append((part.index, missingPartitionResult(of: part.key)))
                continue
            }
            var result = partition.read(
                part.target, for: reader, limit: max(remainingBytes, 0),
                allowsOversizedBatch: isEmpty,
                isFirstRead: isFirstRead)
            result.caughtUpState = partition.caughtUpState(
                after: result, to: part.target, of: reader)
            if !result.records.isEmpty { isEmpty = false }
            if result.isFailure { metrics.fetchFailed(topic: partition.name.topic) }
            remainingBytes -= result.recordBytes
            results.append((part.index, result))
        }
        return results
    }

    /// Parks a fetch. The watch fires on the first change after the results in `seen`, or immediately if one has
    /// occurred.
    func watch(
        _ parts: [ResolvedFetchPartition], past seen: [FetchPartitionResult],
        for reader: FetchClient,
        _ operation: LoopBound<FetchOperation>, round: Int
    ) -> LoopBound<FetchWatch> {
        let watch = FetchWatch(operation: operation, round: round, isFollower: reader.isFollower)
        for part in parts {
            guard let partition = partitions[part.key],
                partition.serves(reader),
                partition.readableEnd(for: reader) == seen[part.index].readableEnd,
                !part.target.needsHighWatermark(partition.highWatermark)
            else {
                watch.fire()
                break
            }
            if part.target.knownHighWatermark != Offset(.max) { watch.firesOnHighWatermark = true }
            partition.fetchWatches.add(watch)
        }
        return LoopBound(watch, on: loop)
    }

    // MARK: Followers and leaders

    func isEligibleForISR(_ broker: BrokerID, _ epoch: BrokerEpoch) -> Bool {
        image.isEligible(broker, epoch: epoch)
    }

    /// Adds a partition that has become a follower to the fetcher for its leader.
    func followingBegan(_ partition: Partition) {
        guard case .follower(let leader) = partition.role else { return }
        fetcher(for: leader, partition.directory).add(partition)
    }

    func followingEnded(_ partition: Partition) {
        for fetcher in fetchersInOrder { fetcher.remove(partition.key) }
    }

    /// Notifies the fetcher that the follower can acknowledge a higher offset to the leader.
    func followerAdvanced(_ partition: Partition) {
        guard case .follower(let leader) = partition.role else { return }
        fetchers[FetcherKey(leader: leader, directory: partition.directory.id)]?.resumeAfterSync(
            partition)
    }

    /// Notifies the fetcher that the follower's log start or end offset differs from what it last sent to the leader.
    func followerOffsetsChanged(_ partition: Partition) {
        guard case .follower(let leader) = partition.role else { return }
        fetchers[FetcherKey(leader: leader, directory: partition.directory.id)]?.offsetsChanged(
            partition)
    }

    private func fetcher(for leader: BrokerID, _ directory: LogDirectoryHandle) -> ReplicaFetcher {
        let key = FetcherKey(leader: leader, directory: directory.id)
        if let fetcher = fetchers[key] { return fetcher }
        let fetcher = ReplicaFetcher(leader: leader, shard: self)
        fetchers[key] = fetcher
        return fetcher
    }

    /// Sends an ISR change to the controller. The result is delivered to `handleAlterPartitionOutcome`.
    func propose(_ change: ISRChange, for partition: Partition) {
        metrics.isrChangeProposed(
            isShrink: change.members.count < partition.assigned.inSyncReplicas.count)
        let name = partition.name
        let isr = change.members.map { "\($0.id.rawValue)" }.joined(separator: ",")
        node.log.info(
            "isrChangeProposed",
            [
                "partition": name, "isr": isr, "partitionEpoch": change.partitionEpoch.rawValue,
            ])
        let proposal = ISRProposal(key: partition.key, change: change, shard: index)
        controlPlane?.run { $0.alterPartitionManager.propose(proposal) }
    }

    /// Handles the controller's response to an ISR change.
    func handleAlterPartitionOutcome(_ proposal: ISRProposal, _ outcome: AlterPartitionOutcome) {
        guard let partition = partitions[proposal.key] else { return }
        switch outcome {
        case .state(let state):
            // A completed reassignment may have started a new leader epoch. That change is applied from the metadata.
            guard state.leader == nodeID, partition.leader?.leaderEpoch == state.leaderEpoch else {
                return
            }
            // The response has no replica list, but an ISR change does not modify that list.
            partition.apply(
                state.with(replicas: partition.assigned.replicas), isFromResponse: true)
            // An unchanged partition epoch means that the controller made no change.
            if state.partitionEpoch == proposal.change.partitionEpoch {
                partition.leader?.changeFailed(proposal.change)
            }
        case .rejected:
            partition.leader?.changeFailed(proposal.change)
            partition.leadershipTransfer?.end()
        case .superseded, .retriable:
            break
        }
    }

    /// Proposes removing followers that have lagged for longer than `maxLag` from their ISRs. Called periodically.
    func shrinkLaggingISRs(maxLag: Duration) {
        let now = loop.now
        for partition in partitionsInOrder {
            if let change = partition.leader?.shrinkIfLagging(maxLag: maxLag, now: now)
                ?? partition.leader?.recoveryFinished()
            {
                propose(change, for: partition)
            }
        }
    }

    /// All partitions sorted by name, for code that must not depend on hash order.
    var partitionsInOrder: [Partition] { partitions.values.sorted { $0.name < $1.name } }

    /// All fetchers sorted by leader and directory, for code that must not depend on hash order.
    var fetchersInOrder: [ReplicaFetcher] {
        fetchers.sorted { $0.key < $1.key }.map(\.value)
    }

    // MARK: Storage

    /// Marks the partition's directory as full if it ran out of space, and as failed after any other error.
    func storageFailed(_ error: LogError, in partition: Partition) {
        guard error.isNoSpace else {
            failDirectory(partition.directory, error, partition.name)
            return
        }
        guard partition.directory.markFull() else { return }
        node.log.error(
            "diskFull",
            ["directory": partition.directory.path, "partition": partition.name, "cause": error])
    }

    /// Fails a log directory. Its replicas go offline on all loops, and the next heartbeat reports it to the
    /// controller.
    func failDirectory(_ directory: LogDirectoryHandle, _ error: LogError, _ name: TopicPartition) {
        guard directory.fail() else { return }
        let id = directory.id
        node.log.error(
            "logDirectoryFailed",
            ["directory": directory.path, "partition": name, "cause": error])
        for peer in peers { peer.post { $0.goOffline(id) } }
        controlPlane?.run { $0.directoryFailed(id) }
    }

    /// Takes the replicas of a failed directory offline.
    func goOffline(_ directory: DirectoryID) {
        for partition in partitionsInOrder + duplicateLogs {
            if partition.directory.id == directory {
                partition.goOffline()
            } else if partition.future?.directory.id == directory {
                partition.endMove()
            }
        }
    }
}

/// The key of a replica fetcher. There is one per leader and local directory, so a slow disk delays only its own
/// partitions.
struct FetcherKey: Hashable, Comparable {
    let leader: BrokerID
    let directory: DirectoryID

    static func < (a: Self, b: Self) -> Bool {
        let (left, right) = (a.directory.uuid, b.directory.uuid)
        return (a.leader, left.high, left.low) < (b.leader, right.high, right.low)
    }
}

/// An ISR change that a leader proposes to the controller.
struct ISRProposal: Sendable, Equatable {
    let key: PartitionKey
    let change: ISRChange
    let shard: Int
}

package import InternalRecords
package import LogDirectories
package import LogManager
internal import LogStorage
internal import Metadata
package import Model
package import Ports
package import Replication
package import ServerCore
internal import Telemetry

/// The replicas that one event loop owns, and the state that their reads and writes share.
///
/// Components that build on the replicas hold the manager strongly. The manager calls these components only through its
/// listener properties, which are unowned references (docs/design/requests.md). The owner of the manager sets the
/// listeners and keeps them alive.
package final class ReplicaManager {
    package let context: ShardContext
    let groupCommit: GroupCommit
    package private(set) var partitions: [PartitionKey: Partition] = [:]
    /// All partitions sorted by name, for code that must not depend on hash order.
    package private(set) var partitionsInOrder: [Partition] = []
    /// The partitions that the next refresh of the `PartitionGauges` must count again. Each is listed at most once.
    var partitionsToRecount: [Partition] = []
    /// The cluster mirror state of each topic that is mirrored or has failed over. A new replica takes its initial
    /// mirror state from this table.
    package var mirroredTopics: [TopicID: MirroredTopicState] = [:]
    package let storage: BrokerStorage
    /// The number of searches by timestamp that are waiting for a background thread.
    var backgroundSearches = 0
    /// A hook that is called whenever a replica decides whether to remove records. The simulator uses the hook to check
    /// that each removal is justified.
    package var removalObserver:
        ((PartitionKey, Range<Offset>, RemovalReason, RemovalPolicy.Decision) -> Void)?
    var appendWorkBudget = AppendWorkBudget()
    var followerMemory = FollowerMemoryCheck()
    /// The tracker of retriable errors that the leader has returned to idempotent producers. After the leader has
    /// rejected a batch with such an error, it also rejects the same producer's following batches. The producer then
    /// retries all these batches in sequence order.
    var retriableErrors = RetriableErrorTracker()
    /// The bytes of records that the current read may still copy into its response.
    var copyAllowance = ReplicaManager.copiedBytesMax
    var tailBatchCache = TailBatchCache()
    /// The partitions whose replication latencies are being measured. The next call of `checkSlowReplicas` reads these
    /// latencies. Each partition is listed at most once.
    var measuredPartitions: [Partition] = []
    /// The partitions whose settings changed in the metadata update that is being applied.
    var partitionsWithNewSettings: [Partition] = []
    package private(set) lazy var descriptors = FileDescriptorLimiter(self)
    /// The leader isolation status: the followers that have stopped fetching while this broker's leadership lease is
    /// expired.
    package var isolation = LeaderIsolationDetector.Status()
    package let topicSettings: TopicSettingsCache
    package private(set) lazy var placement = ReplicaLifecycleManager(self)
    package private(set) lazy var maintenance = LogMaintenance(self)
    private(set) lazy var replacer = LogReplacer(self)
    /// The transactional batches that are waiting for their coordinator.
    package private(set) lazy var transactionVerifier = TransactionVerifier(self)
    /// The replica managers of all shards by shard index, including this one. Set before the loops serve requests.
    package var peers: [LoopBound<ReplicaManager>] = []

    package unowned var partitionListener: (any PartitionListener)?
    package unowned var followerListener: (any FollowerListener)?
    package unowned var corruptionListener: (any CorruptionListener)?
    package unowned var deletedLogListener: (any DeletedLogListener)?
    package unowned var transactionCoordinator: (any TransactionCoordinatorClient)?

    /// The shard's access to tiered storage, or nil if the broker has none. The manager owns this component.
    package var remoteLogs: (any RemoteLogAccess)?

    package init(context: ShardContext, storage: BrokerStorage) {
        self.context = context
        self.storage = storage
        groupCommit = GroupCommit(context: context)
        topicSettings = TopicSettingsCache(context: context)
    }

    /// The error for a request to an offline replica. This is normally `KAFKA_STORAGE_ERROR`. During a shutdown,
    /// however, requests can still arrive after the broker has closed its logs. No disk has failed in that case, so the
    /// error is `NOT_LEADER_OR_FOLLOWER`.
    package var offlineReplicaError: ErrorCode {
        context.isClosed ? .notLeaderOrFollower : .kafkaStorageError
    }

    /// Returns the error for a partition that this shard does not host: it is unknown, offline or on another broker.
    package func missingPartitionResult(of key: PartitionKey) -> FetchPartitionResult {
        guard let topic = context.image.topic(key.topicID),
            let state = topic.partition(key.partition)
        else {
            return .failure(.unknownTopicOrPartition)
        }
        if state.replicas.contains(context.nodeID) { return .failure(.kafkaStorageError) }
        return .failure(
            .notLeaderOrFollower, leader: .init(id: state.leader ?? .none, epoch: state.leaderEpoch)
        )
    }

    /// Adds a replica, and removes any other replica with the same key.
    package func add(_ partition: Partition) {
        guard partitions[partition.key] !== partition else { return }
        removePartition(partition.key)
        partitions[partition.key] = partition
        let place = partitionsInOrder.firstIndexAfter { $0.name > partition.name }
        partitionsInOrder.insert(partition, at: place)
        recount(partition)
    }

    @discardableResult
    package func removePartition(_ key: PartitionKey) -> Partition? {
        guard let partition = partitions.removeValue(forKey: key) else { return nil }
        guard let place = replicas(named: partition.name).firstIndex(where: { $0 === partition })
        else {
            preconditionFailure("each replica must be listed under its name")
        }
        partitionsInOrder.remove(at: place)
        recount(partition)
        return partition
    }

    /// Returns the replicas with this name. A deleted topic and a new topic can briefly have one each.
    package func replicas(named name: TopicPartition) -> ArraySlice<Partition> {
        let start = partitionsInOrder.firstIndexAfter { $0.name >= name }
        return partitionsInOrder[start...].prefix { $0.name == name }
    }

    /// Drops all partitions when a simulated process ends.
    package func processEnded() {
        (partitions, partitionsInOrder, partitionsToRecount) = ([:], [], [])
    }

    /// Makes the next refresh of the gauges count the partition again. Call this method after a change of the replica's
    /// role, ISR, settings, log end offset or producers.
    func recount(_ partition: Partition) {
        guard !partition.gaugeShare.isListed else { return }
        partition.gaugeShare.isListed = true
        partitionsToRecount.append(partition)
    }

    /// Reads the memory limits of the registered brokers from the current metadata image.
    package func brokerRegistrationsChanged() {
        followerMemory = FollowerMemoryCheck(of: context.node, image: context.image)
    }

    // MARK: ISR changes

    func isEligibleForISR(_ broker: BrokerID, _ epoch: BrokerEpoch) -> Bool {
        context.image.isEligible(broker, epoch: epoch)
    }

    /// Sends an ISR change to the controller. The result is delivered to `handleAlterPartitionOutcome`.
    package func propose(_ change: ISRChange, for partition: Partition) {
        context.metrics.isrChangeProposed(
            isShrink: change.members.count < partition.assigned.inSyncReplicas.count)
        let (before, after) = (
            Set(partition.assigned.inSyncReplicas), Set(change.members.map(\.id))
        )
        var fields: LogFields = [:]
        for (name, brokers) in [
            ("add", after.subtracting(before)), ("remove", before.subtracting(after)),
        ] where !brokers.isEmpty {
            fields.append(name, brokers.sorted().map { "\($0.rawValue)" }.joined(separator: ","))
        }
        context.logSummarized("isrChangeProposed", fields, partition: "\(partition.name)")
        let proposal = ISRProposal(key: partition.key, change: change, shard: context.index)
        context.controlPlane?.run { $0.propose(proposal) }
    }

    /// Handles the controller's response to an ISR change.
    package func handleAlterPartitionOutcome(
        _ proposal: ISRProposal, _ outcome: AlterPartitionOutcome
    ) {
        guard let partition = partitions[proposal.key] else { return }
        switch outcome {
        case .state(let state):
            // A completed reassignment may have started a new leader epoch. That change is applied from the metadata.
            guard state.leader == context.nodeID, partition.leader?.leaderEpoch == state.leaderEpoch
            else {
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
            context.metrics.isrChangeFailed()
            partition.leader?.changeFailed(proposal.change)
        case .superseded:
            context.metrics.isrChangeFailed()
        case .retriable:
            break
        }
    }

    // MARK: Storage

    /// Marks the partition's directory as full if it ran out of space, and as failed after any other error.
    func storageFailed(_ error: LogError, in partition: Partition) {
        guard error.isNoSpace else {
            failDirectory(partition.directory, error, partition.name)
            return
        }
        // `ranOutOfSpace` frees some of the directory's emergency disk space, so that a failed write can be retried.
        // Skip that call if the error is `directory.noSpace`. This error means that the append was rejected before any
        // write, because the directory was already marked as full.
        guard error != partition.directory.noSpace,
            partition.directory.ranOutOfSpace(for: partition.reservePurpose, log: context.node.log)
        else { return }
        context.node.log.error(
            "diskFull",
            ["directory": partition.directory.path, "partition": partition.name, "cause": error])
    }

    /// Fails a log directory. Its replicas go offline on all loops, and the next heartbeat reports it to the
    /// controller.
    package func failDirectory(
        _ directory: LogDirectoryHandle, _ error: LogError, _ name: TopicPartition
    ) {
        directory.fail(
            error, in: name, log: context.node.log,
            notifying: LoopBound(maintenance, on: context.loop))
    }

    /// Schedules an fsync of the log directory, which makes the renaming of a partition's directory durable.
    package func scheduleSync(of directory: LogDirectoryHandle) {
        directory.scheduleDirectorySync(
            context.node, notifying: LoopBound(maintenance, on: context.loop))
    }

    /// Takes the replicas of a failed directory offline.
    func goOffline(_ directory: DirectoryID) {
        for partition in partitionsInOrder + placement.duplicateLogs {
            if partition.directory.id == directory {
                partition.goOffline()
                // The controller moves the leadership only if it knows that the replica is in the failed directory.
                if replacer.hasUnsyncedMove(partition) {
                    placement.reportDirectory(of: partition)
                }
            } else if partition.future?.directory.id == directory {
                partition.send { $0.cancelled() }
            }
        }
    }

    // MARK: Metadata changes

    /// Reloads a topic's settings and passes them to its partitions.
    package func topicSettingsChanged(_ topic: Identifier) {
        topicSettings.invalidate(topic)
        guard let image = context.image.topic(named: topic) else { return }
        let settings = topicSettings.settings(of: topic)
        // One metadata update can change thousands of topics, so this method must not visit all partitions.
        for index in 0..<image.partitionCount {
            partitions[PartitionKey(image.id, Int32(index))]?.apply(settings)
        }
    }

    /// Passes the current settings of their topics to all partitions.
    package func reloadTopicSettings() {
        for partition in partitionsInOrder {
            partition.apply(topicSettings.settings(of: partition.name.topic))
        }
    }

    /// Makes the partitions use their new topic settings, after the partition changes of the same metadata update have
    /// been applied.
    package func useNewSettings() {
        for partition in partitionsWithNewSettings { partition.useNewSettings() }
        partitionsWithNewSettings = []
    }

    /// Re-evaluates pending DeleteRecords requests after a broker's registration has changed.
    package func brokerChanged(_ id: BrokerID) {
        for partition in partitionsInOrder {
            partition.finishDeletions()
            guard partition.assigned.replicas.contains(id) else { continue }
            partition.truncationClassifier.registrationChanged(
                of: id, logEnd: partition.log.logEndOffset)
        }
    }
}

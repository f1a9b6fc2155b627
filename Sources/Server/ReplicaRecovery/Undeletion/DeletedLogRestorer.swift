internal import LogDirectories
internal import LogIntegrity
package import LogManager
internal import LogStorage
package import Metadata
package import Model
internal import Ports
package import Replicas
internal import ServerCore
internal import Telemetry

/// The component that keeps the logs of a deleted topic, and restores these logs if the topic is undeleted
/// (docs/design/replication.md and decision 0154). Each restorer handles the partitions of one of the broker's event
/// loops.
///
/// The restorer decides what to do only from the current metadata image and the files on disk. After a broker restart,
/// it keeps every log of a deleted topic that it finds. If the restart has interrupted a restore, that restore starts
/// again from the beginning.
package final class DeletedLogRestorer: DeletedLogListener {
    /// The restore of one replica's log.
    final class Restore {
        /// A restore moves through these steps in order, and may skip to `finished` from any of them.
        enum Step {
            /// The restore has not begun yet. It waits until all these conditions hold:
            ///
            /// - All shards have applied the metadata up to `metadataOffset`. This ensures that no shard still uses an
            ///   earlier topic with the same name.
            /// - The deleted topic's log has been moved to the set-aside store.
            /// - The checkpoint files have no outdated entries for a log with the same name.
            case waiting
            /// The directory's background thread recovers the log, or syncs its move out of the store.
            case working
            /// The log is open, and waits for the checkpoint files that are written after `round`.
            case checkpointing(round: Int)
            case finished(PreparedLog.Outcome)
        }

        /// The ID of the deleted topic, and the partition's index.
        let source: PartitionKey
        /// The ID of the restored topic, and the partition's index.
        let target: PartitionKey
        let name: TopicPartition
        /// The undeletion attempt, or 0 if the topic already existed when this broker learned of it.
        let attempt: Int32
        /// The offset of the metadata image that started the restore.
        let metadataOffset: Offset
        var step = Step.waiting
        /// The high watermark that the log had at the deletion.
        var highWatermark = Offset.zero

        init(
            _ source: PartitionKey, as target: PartitionKey, topic: Identifier, attempt: Int32,
            at metadataOffset: Offset
        ) {
            self.source = source
            self.target = target
            name = TopicPartition(topic, target.partition)
            self.attempt = attempt
            self.metadataOffset = metadataOffset
        }
    }

    unowned let replicaManager: ReplicaManager
    let context: ShardContext
    /// The restores in progress, by the key of the restored partition.
    var restores: [PartitionKey: Restore] = [:]
    /// The replicas of restored topics that have no log to restore, and start empty.
    private var startsEmpty: Set<PartitionKey> = []
    /// The restored partitions whose leader could not yet end the transactions from before the deletion.
    var unresolvedTransactions: Set<PartitionKey> = []

    init(_ replicaManager: ReplicaManager) {
        self.replicaManager = replicaManager
        context = replicaManager.context
    }

    // MARK: Deletion

    /// Retains the log of a replica that was removed from this shard, if its topic can be undeleted. Returns false if
    /// the caller must dispose of the log.
    package func retain(_ partition: Partition) -> Bool {
        guard replicaManager.partitions[partition.key] == nil,
            context.image.partition(partition.key)?.replicas.contains(context.nodeID) != false,
            let topic = context.image.deletedTopic(owningLogsOf: partition.key.topicID)
        else { return false }
        let directory = partition.directory
        guard !directory.isOffline else {
            // The next startup finds the log and retains it.
            partition.log.closeWithoutSync()
            return true
        }
        do throws(LogError) {
            guard
                let (path, state) = try partition.log.renameForRetention(
                    as: topic.id, highWatermark: partition.highWatermark)
            else { return true }
            add(
                partition.name, of: topic, state, at: .renamed(path: path, round: directory.round),
                to: directory)
            replicaManager.scheduleSync(of: directory)
            context.node.log.info(
                "replicaRemoved", ["partition": partition.name, "isRetained": true])
            return true
        } catch {
            context.node.log.error(
                "replicaRetentionFailed", ["partition": partition.name, "cause": error])
            add(partition.name, of: topic, nil, at: .gone, to: directory)
            return false
        }
    }

    /// Records that an unreadable log is being removed, so that an undeletion does not mistake it for an empty log.
    package func unreadableLogRemoved(
        _ key: PartitionKey, name: TopicPartition, in directory: LogDirectoryHandle
    ) {
        guard let topic = context.image.deletedTopic(key.topicID) else { return }
        add(name, of: topic, nil, at: .gone, to: directory)
    }

    private func add(
        _ name: TopicPartition, of topic: DeletedTopic, _ state: DeletedLogState?,
        at location: DeletedLog.Location, to directory: LogDirectoryHandle
    ) {
        directory.deletedLogs.add(
            DeletedLog(
                key: PartitionKey(topic.id, name.partition), name: name, state: state,
                location: location, deletedAt: context.loop.wallTime,
                metadataOffset: context.image.position.lastOffset))
    }

    // MARK: Undeletion

    /// Cancels the restores that the new metadata image no longer requests, and starts the restores of new attempts.
    /// Call this before the replicas apply the image.
    ///
    /// - Parameter isReload: True if the image is a full reload. The broker then removes all logs of unknown topics, so
    ///   the attempts start again.
    package func metadataChanged(isReload: Bool) {
        let image = context.image
        startsEmpty = startsEmpty.filter { image.partition($0) != nil }
        for restore in restoresInOrder {
            if isAssigned(restore.target) {
                if case .finished = restore.step { complete(restore) }
                continue
            }
            let attempt = image.deletedTopic(restore.source.topicID)?.attemptInProgress
            guard
                isReload || attempt?.number != restore.attempt
                    || image.topicID(named: restore.name.topic) != nil
            else { continue }
            restores[restore.target] = nil
            if let partition = replicaManager.removePartition(restore.target) {
                replicaManager.placement.discard(partition)
            }
        }
        for topic in image.restoringTopics {
            guard let attempt = topic.attemptInProgress, image.topicID(named: attempt.name) == nil
            else { continue }
            for index in topic.partitions(on: context.nodeID) {
                let target = PartitionKey(topic.restoredID, index)
                guard context.node.shardIndex(of: target) == context.index, restores[target] == nil
                else { continue }
                restores[target] = Restore(
                    PartitionKey(topic.id, index), as: target, topic: attempt.name,
                    attempt: attempt.number, at: image.position.lastOffset)
            }
        }
    }

    /// Returns true if a new replica must not be created yet, because a retained log may become its log. That is the
    /// case on a broker that was down while the topic was undeleted.
    package func defersOpening(_ key: PartitionKey, of topic: Identifier, _ state: PartitionImage)
        -> Bool
    {
        guard restores[key] == nil else { return true }
        guard !startsEmpty.contains(key) else { return false }
        let deleted = context.image.deletedTopic(owningLogsOf: key.topicID)
        let source = PartitionKey(deleted?.id ?? key.topicID, key.partition)
        // The topic ID determines which shard owns a log. If a topic is undeleted under a new ID, its old log may
        // therefore belong to another shard. `deletedLog` cannot find the old log until that shard has processed the
        // deletion. So in this case, wait for the log even if `deletedLog` returns nil.
        let mayBeOnOtherShard = source != key && !state.reliesOnData(of: context.nodeID)
        guard mayBeOnOtherShard || replicaManager.storage.deletedLog(source)?.log.hasFiles == true
        else { return false }
        restores[key] = Restore(
            source, as: key, topic: topic, attempt: 0, at: context.image.position.lastOffset)
        return true
    }

    /// Takes the next step of each restore, and returns the progress. Called periodically.
    ///
    /// - Parameter appliedByAll: The metadata offset that all shards have applied.
    package func advance(appliedByAll: Offset) -> RestoreProgress {
        var progress = RestoreProgress()
        guard !context.isClosed else { return progress }
        retryUnresolvedTransactions()
        for restore in restoresInOrder {
            switch restore.step {
            case .waiting: if appliedByAll >= restore.metadataOffset { begin(restore) }
            case .checkpointing(let round): finishIfCheckpointed(restore, since: round)
            case .working, .finished: break
            }
            guard case .finished(let outcome) = restore.step else {
                progress.isBusy = true
                continue
            }
            if isAssigned(restore.target) {
                complete(restore)
                replicaManager.placement.openLater(restore.target)
                continue
            }
            progress.prepared[restore.source] = PreparedLog(
                attempt: restore.attempt, outcome: outcome, highWatermark: restore.highWatermark,
                size: replicaManager.partitions[restore.target]?.log.size ?? 0)
        }
        return progress
    }

    private func complete(_ restore: Restore) {
        restores[restore.target] = nil
        if replicaManager.partitions[restore.target] == nil { startsEmpty.insert(restore.target) }
    }

    /// Returns true if the partition exists and has a replica on this broker.
    func isAssigned(_ key: PartitionKey) -> Bool {
        context.image.partition(key)?.replicas.contains(context.nodeID) == true
    }

    private var restoresInOrder: [Restore] { restores.values.sorted { $0.name < $1.name } }
}

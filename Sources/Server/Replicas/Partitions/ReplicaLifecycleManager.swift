internal import Configuration
internal import LogDirectories
internal import LogIntegrity
package import LogManager
internal import LogStorage
package import Metadata
package import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// Opens and removes a shard's replicas as the metadata assigns them, and chooses their log directories.
package final class ReplicaLifecycleManager {
    unowned let replicaManager: ReplicaManager
    let context: ShardContext
    /// The logs that exist in more than one log directory at startup. They stay in this list until the metadata shows
    /// which copy to use.
    var duplicateLogs: [Partition] = []
    /// True if the next image is a full reload (at startup or from a snapshot), so unassigned replicas must be removed.
    package var mustReconcile = true
    /// Replicas waiting to be opened because a deleted topic of the same name still occupies their path.
    var unopened: [PartitionKey] = []
    /// True until the first metadata image has been applied. The replicas in that image were assigned before this
    /// process started and may already have logs.
    package var isFirstImage = true
    /// Replicas that may be in an offline directory or whose log is unreadable. They are not created in another
    /// directory.
    var unplaceable: Set<PartitionKey> = []
    /// The replicas whose logs could not be opened at the last attempt, for any reason.
    private var failedToOpen: Set<PartitionKey> = []
    /// The locations of unreadable logs. They are deleted with their topics, so that the topic names can be reused.
    var unreadable: [PartitionKey: (name: TopicPartition, directory: LogDirectoryHandle)] = [:]
    /// Markers of moves between log directories that the controller has not recorded yet.
    var moveMarkers: [ReplicaMoveMarker] = []

    init(_ replicaManager: ReplicaManager) {
        self.replicaManager = replicaManager
        context = replicaManager.context
    }

    /// The assigned replicas that have no open log.
    var replicasWithoutLog: [PartitionKey] {
        failedToOpen.filter { replicaManager.partitions[$0] == nil }
    }

    /// Removes the replicas that the metadata image does not assign to this broker.
    ///
    /// If a replica's topic is missing from the image, the broker checks whether it has seen the topic's deletion in
    /// the metadata log. If it has not, the topic may be missing because metadata was lost. In that case, the broker
    /// keeps the replica's files as a stray log.
    package func reconcile() {
        mustReconcile = false
        for partition in replicaManager.partitionsInOrder {
            let state = context.image.partition(partition.key)
            guard state?.replicas.contains(context.nodeID) != true else { continue }
            replicaManager.removePartition(partition.key)
            // If the metadata never assigned these records to this broker, it has gone back to an earlier state.
            let isUnknown =
                partition.log.size > 0 && !context.node.replicaHistory.wasAssigned(partition.key)
            discard(
                partition, isStray: state == nil ? !isKnownToBeDeleted(partition.key) : isUnknown)
        }
        for (key, _) in unreadable.sorted(by: { $0.value.name < $1.value.name })
        where context.image.partition(key)?.replicas.contains(context.nodeID) != true {
            removeUnplaceable(
                key, isStray: context.image.partition(key) == nil && !isKnownToBeDeleted(key))
        }
        for mark in moveMarkers
        where context.image.partition(mark.key)?.replicas.contains(context.nodeID) != true {
            removeMoveMarkers(of: mark.key)
        }
    }

    private func isKnownToBeDeleted(_ key: PartitionKey) -> Bool {
        !context.isDeletionHeld && context.node.replicaHistory.wasDeleted(key.topicID)
    }

    package func apply(_ change: MetadataDelta.ChangedPartition) {
        guard change.after.replicas.contains(context.nodeID) else {
            removeUnplaceable(change.key)
            if let partition = replicaManager.removePartition(change.key) {
                discard(partition)
            }
            return
        }
        apply(change.after, to: change.key, of: change.topic)
    }

    package func apply(_ state: PartitionImage, to key: PartitionKey, of topic: Identifier) {
        guard let partition = replicaManager.partitions[key] ?? open(state, key, of: topic) else {
            failedToOpen.insert(key)
            return
        }
        failedToOpen.remove(key)
        replicaManager.add(partition)
        guard !waitsForOfflineDuplicate(partition, state) else { return }
        partition.apply(ReplicaAssignmentState(state))
        replicaManager.deletedLogListener?.endTransactionsFromBeforeDeletion(in: partition)
        reportDirectory(of: partition)
    }

    /// Reports the replica's log directory to the controller if the metadata has a different directory or none. The
    /// controller needs it to move leadership away from a failed directory (KIP-858).
    func reportDirectory(of partition: Partition) {
        let directory = partition.directory
        guard context.image.metadataVersion.hasDirectories, !partition.isUnconfirmed,
            !replicaManager.replacer.hasUnsyncedMove(partition) || partition.isOffline,
            let state = context.image.partition(partition.key)
        else { return }
        guard state.directory(on: context.nodeID) != directory.id else {
            return removeMoveMarkers(of: partition.key)
        }
        let (key, id) = (partition.key, directory.id)
        context.controlPlane?.run { $0.assign(key, to: id) }
    }

    /// Deletes a replica's move markers once the controller has recorded its directory or the replica has been removed.
    private func removeMoveMarkers(of key: PartitionKey) {
        guard !moveMarkers.isEmpty else { return }
        for mark in moveMarkers where mark.key == key {
            replicaManager.storage.directory(at: mark.sourcePath)?.background.perform {
                [node = context.node] in
                do throws(FileError) {
                    try mark.remove(on: node.world.fileSystem)
                } catch {
                    node.log.warn("moveMarkerDeleteFailed", ["cause": error])
                }
            }
        }
        moveMarkers.removeAll { $0.key == key }
    }

    /// Returns true if the replica's log may be in an offline log directory other than the directory that the metadata
    /// assigns to the replica. This is possible in two cases:
    ///
    /// - The broker has moved the log to the offline directory, and the controller has not recorded the move yet.
    /// - An operator has restored the topic after its deletion, and the topic's old log may be in the offline
    ///   directory.
    private func mayBeInOfflineDirectory(_ key: PartitionKey, _ state: PartitionImage) -> Bool {
        let storage = replicaManager.storage
        if moveMarkers.contains(where: { $0.key == key && storage.directory($0.target) == nil }) {
            return true
        }
        // Return true if an operator has undeleted the topic and this broker had a replica before the deletion. The
        // replica's old log may be in the offline directory, so the broker must not create an empty log.
        //
        // The exception is a replica that is already in the ISR or ELR, or is the last known leader. Such a role shows
        // that the operator has agreed to restore the partition as empty, so the old log is not needed.
        guard storage.hasOffline, !state.reliesOnData(of: context.nodeID) else { return false }
        return context.image.deletedTopic(key.topicID)?.partitions(on: context.nodeID)
            .contains(key.partition) == true
    }

    /// Chooses the log directory for a new replica and adds the replica to that directory's count. Returns nil if the
    /// replica belongs in a directory that is unavailable.
    private func chooseDirectory(
        of key: PartitionKey, in topic: Identifier, _ state: PartitionImage
    )
        -> LogDirectoryHandle?
    {
        let assignedDirectory = state.directory(on: context.nodeID) ?? .unassigned
        if assignedDirectory != .lost, mayBeInOfflineDirectory(key, state) {
            context.controlPlane?.run { $0.assign(key, to: .lost) }
            return nil
        }
        // Kafka's controller keeps the ID of a replaced disk in the metadata until the broker reports another one.
        let canLeaveMissingDirectory =
            !replicaManager.storage.hasOffline
            && replicaManager.storage.directory(assignedDirectory) == nil
            && !state.reliesOnData(of: context.nodeID) && !unplaceable.contains(key)
        guard assignedDirectory.isUnknown || canLeaveMissingDirectory else {
            let (storage, name) = (replicaManager.storage, TopicPartition(topic, key.partition))
            let found = storage.directory(assignedDirectory) ?? storage.directory(ofEmptyLog: name)
            if let found { storage.addReplica(found) }
            return found
        }
        guard !replicaManager.storage.hasOffline || assignedDirectory != .lost && !isFirstImage,
            !unplaceable.contains(key)
        else {
            // The log may be in the offline directory, so it must not be replaced with an empty one.
            unplaceable.insert(key)
            if assignedDirectory != .lost {
                context.controlPlane?.run { $0.assign(key, to: .lost) }
            }
            return nil
        }
        // The last in-sync replica waits for its lost log instead of starting empty.
        guard assignedDirectory != .lost || !state.isr.contains(context.nodeID) else { return nil }
        return replicaManager.storage.chooseLogDirectory(
            TopicPartition(topic, key.partition), avoiding: context.brokerSettings.cordonedLogDirs)
    }

    /// Creates a replica that is new on this broker. Its directory is created by the first append.
    private func open(_ state: PartitionImage, _ key: PartitionKey, of topic: Identifier)
        -> Partition?
    {
        guard replicaManager.deletedLogListener?.defersOpening(key, of: topic, state) != true else {
            return nil
        }
        guard let directory = chooseDirectory(of: key, in: topic, state) else { return nil }
        var isOpen = false
        defer { if !isOpen { replicaManager.storage.removeReplica(directory) } }
        let name = TopicPartition(topic, key.partition)
        let settings = replicaManager.topicSettings.settings(of: topic)
        do throws(LogError) {
            let log = try PartitionLog.open(
                name, topicID: key.topicID, in: directory.path(of: name),
                configuration: settings.log,
                newID: LogIdentity(UUID.random { context.node.world.entropy.next() }),
                on: context.node.world.fileSystem,
                now: context.loop.wallTime)
            // Block appends while the checkpoint files have entries for an earlier partition of the same name.
            let isBlocked = directory.hasStaleCheckpoints(name)
            if isBlocked { log.markRecoveryPointUnknown() }
            // An empty log has no files, so only its checkpoint entries show that it belongs to this directory.
            context.controlPlane?.run {
                $0.requestCheckpoints(for: isBlocked ? .changedOffsets : .newLog)
            }
            isOpen = true
            return Partition(
                key: key, name: name, log: log, directory: directory, settings: settings,
                highWatermark: log.logStartOffset, replicaManager: replicaManager)
        } catch .topicIDMismatch {
            // Another loop still has a deleted topic of the same name, and will rename its directory shortly.
            openLater(key)
        } catch .oldFormat {
            // The unsupported format was reported at startup. Do not replace the log with an empty one.
            unplaceable.insert(key)
            context.controlPlane?.run { $0.assign(key, to: .lost) }
        } catch
            where error.isNotFound
            && !context.node.world.fileSystem.exists(directory.path(of: name))
        {
            // The directory of a deleted topic of the same name was renamed while this loop was opening it.
            openLater(key)
        } catch  where error.isNoSpace {
            directory.markFull()
            openLater(key)
        } catch {
            context.node.log.error("replicaOpenFailed", ["partition": name, "cause": error])
            replicaManager.failDirectory(directory, error, name)
        }
        return nil
    }

    private static let openRetryBackoff = Duration.milliseconds(20)

    package func openLater(_ key: PartitionKey) {
        if unopened.isEmpty {
            context.loop.scheduleTimer(at: context.loop.now + Self.openRetryBackoff) {
                self.openWaiting()
            }
        }
        unopened.append(key)
    }

    private func openWaiting() {
        let keys = unopened
        unopened = []
        guard !context.isClosed else { return }
        for key in keys {
            guard replicaManager.partitions[key] == nil,
                let topic = context.image.topic(key.topicID),
                let state = topic.partition(key.partition), state.replicas.contains(context.nodeID)
            else { continue }
            apply(state, to: key, of: topic.name)
        }
    }

    /// Adds a log that was found on disk at startup.
    package func adopt(_ found: LoadedLog) {
        guard !context.isClosed else { return }
        let name = found.log.partition
        guard !found.isFuture else {
            if let partition = replicaManager.partitions[found.key] {
                partition.move(to: found.directory, resuming: found.log)
            } else {
                context.node.log.warn("directoryIgnored", ["path": found.directory.path(of: name)])
            }
            return
        }
        // The log was opened before the topic's configuration was known.
        found.log.configuration = replicaManager.topicSettings.settings(of: name.topic).log
        replicaManager.storage.addReplica(found.directory)
        let partition = Partition(
            key: found.key, name: name, log: found.log, directory: found.directory,
            settings: replicaManager.topicSettings.settings(of: name.topic),
            highWatermark: found.highWatermark, replicaManager: replicaManager)
        if found.isDuplicate {
            duplicateLogs.append(partition)
        } else {
            replicaManager.add(partition)
        }
    }

    package func remove(_ topic: TopicImage) {
        topic.forEachPartition { number, _ in
            let key = PartitionKey(topic.id, number)
            removeUnplaceable(key)
            if let partition = replicaManager.removePartition(key) {
                discard(partition)
            }
        }
    }

    /// Removes a replica from this broker. The replica's directory is renamed immediately, so that a new topic can use
    /// the same name. The directory is deleted after `file.delete.delay.ms`, except in these cases:
    ///
    /// - If the topic can be undeleted, the log is normally retained for that purpose.
    /// - If `isStray` is true, the log stays on disk as a stray log, which the broker does not serve.
    /// - While a recovery of the metadata quorum awaits the operator's confirmation, a log that has records also stays
    ///   as a stray log.
    ///
    /// - Parameter isStray: True if this broker has seen no request to delete the replica.
    package func discard(_ partition: Partition, isStray: Bool = false) {
        let log = partition.log
        let offsets = log.logStartOffset..<(log.size > 0 ? log.logEndOffset : log.logStartOffset)
        let isKept = partition.decideRemoval(of: offsets, isStray ? .stray : .unassigned) != .delete
        let isHeld = context.isDeletionHeld && log.size > 0
        partition.goOffline(with: .unknownTopicOrPartition)
        // Keep the move markers if a duplicate log of this replica stays in use.
        if replicaManager.partitions[partition.key] == nil { removeMoveMarkers(of: partition.key) }
        replicaManager.storage.removeReplica(partition.directory)
        if partition.log.isOnDisk {
            partition.directory.markCheckpointsStale(partition.name)
            context.controlPlane?.run { $0.requestCheckpoints(for: .deletion) }
        }
        // If the topic can be undeleted, retain its log for a later undeletion.
        //
        // Skip this step if both of these conditions hold:
        //
        // - `isHeld`: An operator has recovered the metadata quorum, and has not confirmed the result yet.
        // - `isStray`: This broker has seen no request to delete the replica.
        //
        // In that case, the metadata may be outdated, and the topic may still be needed. The code below then keeps the
        // log on disk as a stray log.
        if !(isStray && isHeld), replicaManager.deletedLogListener?.retain(partition) == true {
            return
        }
        guard isKept else {
            remove(partition.log, of: partition, in: partition.directory)
            context.node.log.info("replicaRemoved", ["partition": partition.name])
            return
        }
        keepStray(partition.name, in: partition.directory) { id throws(LogError) in
            try partition.log.renameAsStray(id)
        }
    }

    private func keepStray(
        _ name: TopicPartition, in directory: LogDirectoryHandle,
        renaming: (UUID) throws(LogError) -> String?
    ) {
        guard let path = rename(name, in: directory, renaming) else { return }
        context.node.setAside.requestScan()
        context.node.log.warn(
            "strayLogKept",
            [
                "partition": name, "path": path,
                "cause":
                    "The metadata does not assign this log to this broker, so the log is set aside.",
            ])
    }

    /// Removes a replica that has no usable log directory. An unreadable log of that replica is handled as in
    /// `discard`.
    private func removeUnplaceable(_ key: PartitionKey, isStray: Bool = false) {
        unplaceable.remove(key)
        failedToOpen.remove(key)
        guard let (name, directory) = unreadable.removeValue(forKey: key), !directory.isOffline
        else { return }
        replicaManager.deletedLogListener?.unreadableLogRemoved(key, name: name, in: directory)
        directory.markCheckpointsStale(name)
        context.controlPlane?.run { $0.requestCheckpoints() }
        let (path, fileSystem) = (directory.path(of: name), context.node.world.fileSystem)
        // The offsets of an unreadable log are unknown, so assume that the removal affects every possible offset.
        let offsets = Offset.zero..<Offset(.max)
        if context.decideRemoval(of: offsets, in: name, isStray ? .stray : .unassigned) != .delete {
            keepStray(name, in: directory) { id throws(LogError) in
                try PartitionLog.rename(path, to: LogDirectoryName.stray(name, id), on: fileSystem)
            }
            return
        }
        remove(
            name, in: directory,
            after: replicaManager.topicSettings.settings(of: name.topic).deleteDelay
        ) {
            id throws(LogError) in
            try PartitionLog.rename(path, to: LogDirectoryName.deleted(name, id), on: fileSystem)
        }
        context.node.log.info("replicaRemoved", ["partition": name])
    }

    /// Closes and renames a log, then deletes its files after `delay`, which defaults to `file.delete.delay.ms`.
    func remove(
        _ log: PartitionLog, of partition: Partition, in directory: LogDirectoryHandle,
        after delay: Duration? = nil
    ) {
        remove(partition.name, in: directory, after: delay ?? partition.settings.deleteDelay) {
            id throws(LogError) in try log.renameForDeletion(id)
        }
    }

    /// Schedules the deletion of a replaced log that has already been renamed to `path`.
    func remove(_ path: String, of partition: Partition, in directory: LogDirectoryHandle) {
        remove(partition.name, in: directory, after: partition.settings.deleteDelay) { _ in path }
    }

    private func remove(
        _ name: TopicPartition, in directory: LogDirectoryHandle, after delay: Duration,
        renaming: (UUID) throws(LogError) -> String?
    ) {
        guard let path = rename(name, in: directory, renaming) else { return }
        let round = directory.round
        replicaManager.maintenance.delayRemoval(in: directory, by: delay) {
            self.removeDeleted([path], in: directory, since: round)
        }
    }

    /// Renames a log and schedules a sync of its parent directory. Returns the new path, or nil if the log has no files
    /// or the rename failed.
    private func rename(
        _ name: TopicPartition, in directory: LogDirectoryHandle,
        _ renaming: (UUID) throws(LogError) -> String?
    ) -> String? {
        do throws(LogError) {
            let id = UUID.random { context.node.world.entropy.next() }
            var path: String?
            try directory.withReserve { () throws(LogError) in path = try renaming(id) }
            if path != nil { replicaManager.scheduleSync(of: directory) }
            return path
        } catch {
            context.node.log.error("replicaRenameFailed", ["partition": name, "cause": error])
            if !error.isNoSpace, !error.isNotFound {
                replicaManager.failDirectory(directory, error, name)
            }
            return nil
        }
    }

    private static let removalRetryBackoff = Duration.seconds(1)

    /// Deletes the files of removed logs once the checkpoint files no longer list them. At startup, `StartupLogLoader`
    /// treats a checkpoint entry without files as a lost log. On a full disk the files are deleted first, because the
    /// checkpoints need the space.
    ///
    /// - Parameter round: The checkpoint round in which the logs were removed.
    package func removeDeleted(
        _ paths: [String], in directory: LogDirectoryHandle, since round: Int
    ) {
        // Files left in a failed directory are deleted after the next startup.
        guard !paths.isEmpty, !directory.isOffline else { return }
        guard directory.areStaleEntriesRemoved(since: round) || directory.isFull else {
            context.controlPlane?.run { $0.requestCheckpoints(for: .deletion) }
            context.loop.scheduleTimer(at: context.loop.now + Self.removalRetryBackoff) {
                self.removeDeleted(paths, in: directory, since: round)
            }
            return
        }
        let (fileSystem, log) = (context.node.world.fileSystem, context.node.log)
        for path in paths {
            directory.background.perform {
                do throws(FileError) {
                    try fileSystem.removeTree(path)
                } catch {
                    log.warn("replicaDeleteFailed", ["path": path, "cause": error])
                }
            }
        }
    }

    /// Registers a marker file, found at startup, which shows that a replica has moved between log directories.
    package func adopt(_ mark: ReplicaMoveMarker) { moveMarkers.append(mark) }

    /// Records a log that could not be opened at startup, so that no empty log replaces it.
    package func markUnreadable(
        _ key: PartitionKey, name: TopicPartition, in directory: LogDirectoryHandle
    ) {
        unplaceable.insert(key)
        unreadable[key] = (name, directory)
    }
}

extension DirectoryID {
    /// True for the reserved directory IDs (UNASSIGNED, MIGRATING and LOST), which do not identify a directory.
    fileprivate var isUnknown: Bool {
        self == .unassigned || self == .migrating || self == .lost
    }
}

extension ReplicaAssignmentState {
    /// Creates the replica assignment state from a partition's metadata image.
    init(_ partition: PartitionImage) {
        self.init(
            leader: partition.leader ?? .none, leaderEpoch: partition.leaderEpoch,
            partitionEpoch: partition.partitionEpoch, replicas: partition.replicas,
            inSyncReplicas: partition.isr, isRecovering: partition.recoveryState == .recovering)
    }
}

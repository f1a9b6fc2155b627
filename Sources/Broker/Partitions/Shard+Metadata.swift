internal import Configuration
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import Telemetry

extension Shard {
    /// Applies a new metadata image. `delta` describes the changes since the previous image.
    func apply(_ next: MetadataImage, _ delta: MetadataDelta) {
        // Nothing may be written after the clean shutdown marker.
        guard !isClosed else { return }
        image = next
        guard resolveDuplicateLogs() else { return }
        if mustReconcile {
            reconcile()
        } else if delta.configs.contains(ConfigResource(.broker, ""))
            || delta.configs.contains(ConfigResource(.broker, "\(nodeID.rawValue)"))
        {
            brokerSettingsChanged()
        }
        delta.deletedTopics.forEach { _, topic in
            settingsByTopic[topic.name] = nil
            metrics.topicDeleted(topic.name)
            remove(topic)
        }
        // Apply topic configs before partition changes, so that a smaller ISR is not checked against a stale
        // `min.insync.replicas`.
        for resource in delta.configs.elements where resource.kind == .topic {
            topicSettingsChanged(resource.name)
        }
        for resource in delta.configs.elements where resource.kind == .group {
            shares.settingsChanged(of: resource.name)
        }
        delta.forEachPartition(in: next) { change in
            guard node.shardIndex(of: change.key) == index else { return }
            apply(change)
        }
        for partition in partitionsWithNewSettings { partition.useNewSettings() }
        partitionsWithNewSettings = []
        for id in delta.brokers.elements { brokerChanged(id) }
        var deleted: [TopicID: Identifier] = [:]
        delta.deletedTopics.forEach { id, topic in deleted[id] = topic.name }
        removeOffsets(inTopics: deleted)
        if !deleted.isEmpty { shareState.partitionsDeleted() }
        if delta.features.contains(FeatureName.transactionVersion) {
            transactions.settingsChanged()
        }
        notifyGroupCoordinators(next, delta)
        checkTopicWaits()
        isFirstImage = false
    }

    /// Removes replicas that the image does not assign to this broker, and reloads all settings. The files of an
    /// unknown topic are kept as stray logs, because a deleted topic is indistinguishable from lost metadata.
    private func reconcile() {
        mustReconcile = false
        brokerSettingsChanged()
        for partition in partitionsInOrder {
            let state = image.partition(partition.key)
            guard state?.replicas.contains(nodeID) != true else { continue }
            partitions[partition.key] = nil
            discard(partition, isStray: state == nil)
        }
        for (key, _) in unreadable.sorted(by: { $0.value.name < $1.value.name })
        where image.partition(key)?.replicas.contains(nodeID) != true {
            removeUnplaceable(key, isStray: image.partition(key) == nil)
        }
        for mark in moveMarkers where image.partition(mark.key)?.replicas.contains(nodeID) != true {
            removeMoveMarkers(of: mark.key)
        }
    }

    private func apply(_ change: MetadataDelta.ChangedPartition) {
        guard change.after.replicas.contains(nodeID) else {
            removeUnplaceable(change.key)
            if let partition = partitions.removeValue(forKey: change.key) { discard(partition) }
            return
        }
        apply(change.after, to: change.key, of: change.topic)
    }

    private func apply(_ state: PartitionImage, to key: PartitionKey, of topic: Identifier) {
        guard let partition = partitions[key] ?? open(state, key, of: topic) else { return }
        partitions[key] = partition
        guard !waitsForOfflineDuplicate(partition, state) else { return }
        partition.apply(ReplicaAssignmentState(state))
        reportDirectory(of: partition)
    }

    /// Reports the replica's log directory to the controller if the metadata has a different directory or none. The
    /// controller needs it to move leadership away from a failed directory (KIP-858).
    func reportDirectory(of partition: Partition) {
        let directory = partition.directory
        guard image.metadataVersion.hasDirectories, !directory.isOffline, !partition.isUnconfirmed,
            let state = image.partition(partition.key)
        else { return }
        guard state.directory(on: nodeID) != directory.id else {
            return removeMoveMarkers(of: partition.key)
        }
        let (key, id) = (partition.key, directory.id)
        controlPlane?.run { $0.directoryAssignments.assign(key, to: id) }
    }

    /// Deletes a replica's move markers once the controller has recorded its directory or the replica has been removed.
    private func removeMoveMarkers(of key: PartitionKey) {
        guard !moveMarkers.isEmpty else { return }
        for mark in moveMarkers where mark.key == key {
            storage.directory(at: mark.sourcePath)?.background.perform { [node] in
                do throws(FileError) {
                    try mark.remove(on: node.world.fileSystem)
                } catch {
                    node.log.warn("moveMarkerDeleteFailed", ["cause": error])
                }
            }
        }
        moveMarkers.removeAll { $0.key == key }
    }

    /// Whether the log was moved into a directory that is offline.
    private func isInOfflineDirectory(_ key: PartitionKey) -> Bool {
        moveMarkers.contains { $0.key == key && storage.directory($0.target) == nil }
    }

    /// Chooses the log directory for a new replica and adds the replica to that directory's count. Returns nil if the
    /// replica belongs in a directory that is unavailable.
    private func chooseDirectory(
        of key: PartitionKey, in topic: Identifier, _ state: PartitionImage
    )
        -> LogDirectoryHandle?
    {
        let assignedDirectory = state.directory(on: nodeID) ?? .unassigned
        if assignedDirectory != .lost, isInOfflineDirectory(key) {
            controlPlane?.run { $0.directoryAssignments.assign(key, to: .lost) }
            return nil
        }
        guard assignedDirectory.isUnknown else {
            guard let directory = storage.directory(assignedDirectory) else { return nil }
            storage.addReplica(directory)
            return directory
        }
        guard !storage.hasOffline || assignedDirectory != .lost && !isFirstImage,
            !unplaceable.contains(key)
        else {
            // The log may be in the offline directory, so it must not be replaced with an empty one.
            unplaceable.insert(key)
            if assignedDirectory != .lost {
                controlPlane?.run { $0.directoryAssignments.assign(key, to: .lost) }
            }
            return nil
        }
        // The last in-sync replica waits for its lost log instead of starting empty.
        guard assignedDirectory != .lost || !state.isr.contains(nodeID) else { return nil }
        return storage.place(TopicPartition(topic, key.partition))
    }

    /// Creates a replica that is new on this broker. Its directory is created by the first append.
    private func open(_ state: PartitionImage, _ key: PartitionKey, of topic: Identifier)
        -> Partition?
    {
        guard let directory = chooseDirectory(of: key, in: topic, state) else { return nil }
        var isOpen = false
        defer { if !isOpen { storage.removeReplica(directory) } }
        let name = TopicPartition(topic, key.partition)
        let settings = settings(of: topic)
        do throws(LogError) {
            let log = try PartitionLog.open(
                name, topicID: key.topicID, in: directory.path(of: name),
                configuration: settings.log, on: node.world.fileSystem, now: loop.wallTime)
            if directory.hasStaleCheckpoints(name) {
                // Block appends until the checkpoint files no longer have entries for an earlier partition of the same
                // name.
                log.markRecoveryPointUnknown()
                controlPlane?.run { $0.requestCheckpoints?() }
            }
            isOpen = true
            return Partition(
                key: key, name: name, log: log, directory: directory, settings: settings,
                highWatermark: log.logStartOffset, shard: self)
        } catch .topicIDMismatch {
            // Another loop still has a deleted topic of the same name, and will rename its directory shortly.
            openLater(key)
        } catch .oldFormat {
            // The unsupported format was reported at startup. Do not replace the log with an empty one.
            unplaceable.insert(key)
            controlPlane?.run { $0.directoryAssignments.assign(key, to: .lost) }
        } catch
            where error.isNotFound
            && !node.world.fileSystem.exists(directory.path(of: name))
        {
            // The directory of a deleted topic of the same name was renamed while this loop was opening it.
            openLater(key)
        } catch  where error.isNoSpace {
            directory.markFull()
            openLater(key)
        } catch {
            node.log.error("replicaOpenFailed", ["partition": name, "cause": error])
            failDirectory(directory, error, name)
        }
        return nil
    }

    private static let openRetryBackoff = Duration.milliseconds(20)

    private func openLater(_ key: PartitionKey) {
        if unopened.isEmpty {
            loop.scheduleTimer(at: loop.now + Self.openRetryBackoff) { self.openWaiting() }
        }
        unopened.append(key)
    }

    private func openWaiting() {
        let keys = unopened
        unopened = []
        guard !isClosed else { return }
        for key in keys {
            guard partitions[key] == nil, let topic = image.topic(key.topicID),
                let state = topic.partition(key.partition), state.replicas.contains(nodeID)
            else { continue }
            apply(state, to: key, of: topic.name)
        }
    }

    /// Adds a log that was found on disk at startup.
    func adopt(_ found: LoadedLog) {
        guard !isClosed else { return }
        let name = found.log.partition
        guard !found.isFuture else {
            if let partition = partitions[found.key] {
                partition.move(to: found.directory, resuming: found.log)
            } else {
                node.log.warn("directoryIgnored", ["path": found.directory.path(of: name)])
            }
            return
        }
        // The log was opened before the topic's configuration was known.
        found.log.configuration = settings(of: name.topic).log
        storage.addReplica(found.directory)
        let partition = Partition(
            key: found.key, name: name, log: found.log, directory: found.directory,
            settings: settings(of: name.topic), highWatermark: found.highWatermark, shard: self)
        if found.isDuplicate {
            duplicateLogs.append(partition)
        } else {
            partitions[found.key] = partition
        }
    }

    private func remove(_ topic: TopicImage) {
        topic.forEachPartition { number, _ in
            let key = PartitionKey(topic.id, number)
            removeUnplaceable(key)
            if let partition = partitions.removeValue(forKey: key) { discard(partition) }
        }
    }

    /// Removes a replica from this broker. Its directory is renamed immediately, so that a topic of the same name can
    /// be created, and is deleted after `file.delete.delay.ms`.
    ///
    /// - Parameter isStray: True if no deletion is known to have been requested. The files are then kept as a stray
    ///   log.
    func discard(_ partition: Partition, isStray: Bool = false) {
        partition.retire()
        // Keep the move markers if a duplicate log of this replica stays in use.
        if partitions[partition.key] == nil { removeMoveMarkers(of: partition.key) }
        storage.removeReplica(partition.directory)
        if partition.log.isOnDisk {
            partition.directory.markCheckpointsStale(partition.name)
            controlPlane?.run { $0.requestCheckpoints?() }
        }
        guard isStray else {
            remove(partition.log, of: partition, in: partition.directory)
            node.log.info("replicaRemoved", ["partition": partition.name])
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
        node.log.warn(
            "strayLogKept",
            [
                "partition": name, "path": path,
                "cause":
                    "The metadata does not assign this log to this broker. Delete it if that is expected.",
            ])
    }

    /// Removes a replica that has no usable log directory. An unreadable log of that replica is handled as in
    /// `discard`.
    private func removeUnplaceable(_ key: PartitionKey, isStray: Bool = false) {
        unplaceable.remove(key)
        guard let (name, directory) = unreadable.removeValue(forKey: key), !directory.isOffline
        else { return }
        directory.markCheckpointsStale(name)
        controlPlane?.run { $0.requestCheckpoints?() }
        let (path, fileSystem) = (directory.path(of: name), node.world.fileSystem)
        if isStray {
            keepStray(name, in: directory) { id throws(LogError) in
                try PartitionLog.rename(path, to: LogDirectoryName.stray(name, id), on: fileSystem)
            }
            return
        }
        remove(name, in: directory, after: settings(of: name.topic).deleteDelay) {
            id throws(LogError) in
            try PartitionLog.rename(path, to: LogDirectoryName.deleted(name, id), on: fileSystem)
        }
        node.log.info("replicaRemoved", ["partition": name])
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
        loop.scheduleTimer(at: loop.now + delay) {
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
            let path = try renaming(UUID.random { node.world.entropy.next() })
            guard path != nil else { return nil }
            directory.scheduleDirectorySync(on: node.world.fileSystem) { [log = node.log] error in
                log.error("directorySyncFailed", ["path": directory.path, "cause": error])
            }
            return path
        } catch {
            node.log.error("replicaRenameFailed", ["partition": name, "cause": error])
            return nil
        }
    }

    private static let removalRetryBackoff = Duration.seconds(1)

    /// Deletes the files of removed logs once the checkpoint files no longer list them. At startup, `StartupLogLoader` treats
    /// a checkpoint entry without files as a lost log. On a full disk the files are deleted first, because the
    /// checkpoints need the space.
    ///
    /// - Parameter round: The checkpoint round in which the logs were removed.
    func removeDeleted(_ paths: [String], in directory: LogDirectoryHandle, since round: Int) {
        // Files left in a failed directory are deleted after the next startup.
        guard !paths.isEmpty, !directory.isOffline else { return }
        guard directory.areStaleEntriesRemoved(since: round) || directory.isFull else {
            controlPlane?.run { $0.requestCheckpoints?() }
            loop.scheduleTimer(at: loop.now + Self.removalRetryBackoff) {
                self.removeDeleted(paths, in: directory, since: round)
            }
            return
        }
        let (fileSystem, log) = (node.world.fileSystem, node.log)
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

    // MARK: Settings

    func settings(of topic: Identifier) -> TopicSettings {
        if let known = settingsByTopic[topic] { return known }
        let overrides = image.config(of: ConfigResource(.topic, topic))
        if overrides.isEmpty, let defaultTopicSettings { return defaultTopicSettings }
        var texts: [String: String] = [:]
        for (name, value) in overrides { texts[name] = value }
        let topicSettings = TopicSettings(
            TopicConfiguration(overrides: texts, broker: brokerSettings),
            producerExpiration: brokerSettings.duration("producer.id.expiration.ms"))
        // Topics without overrides share one value. There may be thousands, and building one takes hundreds of lookups.
        if overrides.isEmpty {
            defaultTopicSettings = topicSettings
        } else {
            settingsByTopic[topic] = topicSettings
        }
        return topicSettings
    }

    private func topicSettingsChanged(_ topic: Identifier) {
        settingsByTopic[topic] = nil
        guard let id = image.topicID(named: topic) else { return }
        let settings = settings(of: topic)
        for partition in partitionsInOrder where partition.key.topicID == id {
            partition.apply(settings)
        }
    }

    private func brokerSettingsChanged() {
        let problems = brokerSettings.replaceDynamic(
            clusterDefault: dynamicConfigs(of: ""),
            perBroker: dynamicConfigs(of: "\(nodeID.rawValue)"))
        if index == 0 {
            for problem in problems { node.log.warn("dynamicConfigIgnored", ["cause": problem]) }
            node.security.settingsChanged(brokerSettings)
            node.connections.settingsChanged(brokerSettings)
        }
        settingsByTopic = [:]
        defaultTopicSettings = nil
        groupSettingsChanged()
        shares.settingsChanged()
        transactions.settingsChanged()
        for partition in partitionsInOrder { partition.apply(settings(of: partition.name.topic)) }
    }

    private func dynamicConfigs(of broker: Identifier) -> [String: String] {
        var texts: [String: String] = [:]
        for (name, value) in image.config(of: ConfigResource(.broker, broker)) {
            texts[name] = value
        }
        return texts
    }

    /// Handles a change to a broker's registration. Fetchers and other clients of that broker reconnect, and pending
    /// deletions and repairs are re-evaluated.
    private func brokerChanged(_ id: BrokerID) {
        for fetcher in fetchersInOrder where fetcher.leader == id { fetcher.leaderChanged() }
        for partition in partitionsInOrder {
            partition.finishDeletions()
            if partition.assigned.replicas.contains(id) { partition.retryUnrepairedRanges() }
        }
        transactions.brokerChanged(id)
        endOffsets.brokerChanged(id)
        sharePersister.brokerChanged(id)
    }
}

extension DirectoryID {
    /// True for the reserved IDs that do not identify a directory.
    fileprivate var isUnknown: Bool {
        self == .unassigned || self == .migrating || self == .lost
    }
}

extension ReplicaAssignmentState {
    /// Creates the state from a partition's metadata image.
    init(_ partition: PartitionImage) {
        self.init(
            leader: partition.leader ?? .none, leaderEpoch: partition.leaderEpoch,
            partitionEpoch: partition.partitionEpoch, replicas: partition.replicas,
            inSyncReplicas: partition.isr, isRecovering: partition.recoveryState == .recovering)
    }
}

internal import Configuration
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import Telemetry

extension Shard {
    /// Takes up a new state of the metadata: `delta` says what differs from the one before.
    func apply(_ next: MetadataImage, _ delta: MetadataDelta) {
        // Nothing may write behind the mark of an orderly stop.
        guard !isClosed else { return }
        image = next
        guard chooseAmongTwins() else { return }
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
        // Before the partitions: a smaller ISR must not be counted on by a `min.insync.replicas` of before.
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
        forgetOffsets(inTopics: deleted)
        if !deleted.isEmpty { shareState.partitionsDeleted() }
        if delta.features.contains(FeatureName.transactionVersion) {
            transactions.settingsChanged()
        }
        tellGroups(next, delta)
        checkTopicWaits()
        isFirstImage = false
    }

    /// Lets go of replicas that the metadata does not name, and of settings that it may not name. Whether an unknown
    /// topic was deleted meanwhile or the metadata has been lost is not to be known here: its files stay.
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
            forgetUnplaceable(key, isStray: image.partition(key) == nil)
        }
        for mark in moveMarks where image.partition(mark.key)?.replicas.contains(nodeID) != true {
            forgetMoves(of: mark.key)
        }
    }

    private func apply(_ change: MetadataDelta.PartitionChange) {
        guard change.after.replicas.contains(nodeID) else {
            forgetUnplaceable(change.key)
            if let partition = partitions.removeValue(forKey: change.key) { discard(partition) }
            return
        }
        apply(change.after, to: change.key, of: change.topic)
    }

    private func apply(_ state: PartitionImage, to key: PartitionKey, of topic: Identifier) {
        guard let partition = partitions[key] ?? open(state, key, of: topic) else { return }
        partitions[key] = partition
        guard !waitsForTwin(partition, state) else { return }
        partition.apply(AssignedState(state))
        tellDirectory(of: partition)
    }

    /// Where a replica lies that the metadata has elsewhere, or nowhere, the controller must know: it moves the
    /// leaders of a directory that fails (KIP-858).
    func tellDirectory(of partition: Partition) {
        let directory = partition.directory
        guard image.metadataVersion.hasDirectories, !directory.isOffline, !partition.isUnconfirmed,
            let state = image.partition(partition.key)
        else { return }
        guard state.directory(on: nodeID) != directory.id else {
            return forgetMoves(of: partition.key)
        }
        let (key, id) = (partition.key, directory.id)
        cluster?.run { $0.directoryAssignments.assign(key, to: id) }
    }

    /// The controller knows where the replica lies, or it is here no more.
    private func forgetMoves(of key: PartitionKey) {
        guard !moveMarks.isEmpty else { return }
        for mark in moveMarks where mark.key == key {
            storage.directory(at: mark.left)?.background.perform { [node] in
                do throws(FileError) {
                    try mark.remove(on: node.world.fileSystem)
                } catch {
                    node.log.warn("moveMarkNotRemoved", ["cause": error])
                }
            }
        }
        moveMarks.removeAll { $0.key == key }
    }

    /// Whether the log was moved into a directory that is offline.
    private func isOutOfReach(_ key: PartitionKey) -> Bool {
        moveMarks.contains { $0.key == key && storage.directory($0.target) == nil }
    }

    /// Where a replica lies that is new here, counted there already. Nil if that is out of reach.
    private func home(of key: PartitionKey, in topic: Identifier, _ state: PartitionImage)
        -> LogDirectoryHandle?
    {
        let told = state.directory(on: nodeID) ?? .unassigned
        if told != .lost, isOutOfReach(key) {
            cluster?.run { $0.directoryAssignments.assign(key, to: .lost) }
            return nil
        }
        guard told.isUnknown else {
            guard let directory = storage.directory(told) else { return nil }
            storage.took(directory)
            return directory
        }
        guard !storage.hasOffline || told != .lost && !isFirstImage, !unplaceable.contains(key)
        else {
            // It may lie in the directory that is offline: an empty log must not take its place.
            unplaceable.insert(key)
            if told != .lost { cluster?.run { $0.directoryAssignments.assign(key, to: .lost) } }
            return nil
        }
        // The last one in sync waits for its log.
        guard told != .lost || !state.isr.contains(nodeID) else { return nil }
        return storage.place(TopicPartition(topic, key.partition))
    }

    /// Makes a replica that is new here. Its directory is made by its first append.
    private func open(_ state: PartitionImage, _ key: PartitionKey, of topic: Identifier)
        -> Partition?
    {
        guard let directory = home(of: key, in: topic, state) else { return nil }
        var isOpen = false
        defer { if !isOpen { storage.released(directory) } }
        let name = TopicPartition(topic, key.partition)
        let settings = settings(of: topic)
        do throws(LogError) {
            let log = try PartitionLog.open(
                name, topicID: key.topicID, in: directory.path(of: name),
                configuration: settings.log, on: node.world.fileSystem, now: loop.wallTime)
            if directory.mayInherit(name) {
                // No append before the files have been written without the namesake's rows.
                log.recoveryPointUnknown()
                cluster?.run { $0.checkpointsWanted?() }
            }
            isOpen = true
            return Partition(
                key: key, name: name, log: log, directory: directory, settings: settings,
                highWatermark: log.logStartOffset, shard: self)
        } catch .topicIDMismatch {
            // A deleted topic of that name lives on another loop, which will make room in a moment.
            openLater(key)
        } catch .oldFormat {
            // Told at the start. Nothing takes its place.
            unplaceable.insert(key)
            cluster?.run { $0.directoryAssignments.assign(key, to: .lost) }
        } catch
            where error.isNotFound
            && !node.world.fileSystem.exists(directory.path(of: name))
        {
            // That topic has just made room: its files went while they were looked at.
            openLater(key)
        } catch  where error.isNoSpace {
            directory.noteFull()
            openLater(key)
        } catch {
            node.log.error("replicaNotOpened", ["partition": name, "cause": error])
            failed(directory, error, name)
        }
        return nil
    }

    private static let openingPause = Duration.milliseconds(20)

    private func openLater(_ key: PartitionKey) {
        if unopened.isEmpty {
            loop.arm(at: loop.now + Self.openingPause) { self.openWaiting() }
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

    /// Adds a log that was found on disk at the start.
    func adopt(_ found: FoundLog) {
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
        // It was opened before any settings were known.
        found.log.configuration = settings(of: name.topic).log
        storage.took(found.directory)
        let partition = Partition(
            key: found.key, name: name, log: found.log, directory: found.directory,
            settings: settings(of: name.topic), highWatermark: found.highWatermark, shard: self)
        if found.isTwin { twins.append(partition) } else { partitions[found.key] = partition }
    }

    private func remove(_ topic: TopicImage) {
        topic.forEachPartition { number, _ in
            let key = PartitionKey(topic.id, number)
            forgetUnplaceable(key)
            if let partition = partitions.removeValue(forKey: key) { discard(partition) }
        }
    }

    /// The replica is not wanted here any more: renamed now, so that a topic of the same name can be made,
    /// and removed after `file.delete.delay.ms`.
    ///
    /// - Parameter isStray: nobody is known to have wanted that: its files stay, under a name that says so.
    func discard(_ partition: Partition, isStray: Bool = false) {
        partition.retire()
        // A twin of the log may go on.
        if partitions[partition.key] == nil { forgetMoves(of: partition.key) }
        storage.released(partition.directory)
        if partition.log.isOnDisk {
            partition.directory.checkpointsOutlive(partition.name)
            cluster?.run { $0.checkpointsWanted?() }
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
                    "the cluster's metadata does not name it here: remove it if that is as it should be",
            ])
    }

    /// The same for a replica that has no place here, but perhaps a log that cannot be read.
    private func forgetUnplaceable(_ key: PartitionKey, isStray: Bool = false) {
        unplaceable.remove(key)
        guard let (name, directory) = unreadable.removeValue(forKey: key), !directory.isOffline
        else { return }
        directory.checkpointsOutlive(name)
        cluster?.run { $0.checkpointsWanted?() }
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

    /// Closes a log under another name, and removes its files after `delay`, else `file.delete.delay.ms`.
    func remove(
        _ log: PartitionLog, of partition: Partition, in directory: LogDirectoryHandle,
        after delay: Duration? = nil
    ) {
        remove(partition.name, in: directory, after: delay ?? partition.settings.deleteDelay) {
            id throws(LogError) in try log.renameForDeletion(id)
        }
    }

    /// The same for a log that has made way for another, to `path`.
    func remove(_ path: String, of partition: Partition, in directory: LogDirectoryHandle) {
        remove(partition.name, in: directory, after: partition.settings.deleteDelay) { _ in path }
    }

    private func remove(
        _ name: TopicPartition, in directory: LogDirectoryHandle, after delay: Duration,
        renaming: (UUID) throws(LogError) -> String?
    ) {
        guard let path = rename(name, in: directory, renaming) else { return }
        let round = directory.round
        loop.arm(at: loop.now + delay) { self.removeDeleted([path], in: directory, since: round) }
    }

    /// The new path, durable soon; nil if there was nothing, or it could not be.
    private func rename(
        _ name: TopicPartition, in directory: LogDirectoryHandle,
        _ renaming: (UUID) throws(LogError) -> String?
    ) -> String? {
        do throws(LogError) {
            let path = try renaming(UUID.random { node.world.entropy.next() })
            guard path != nil else { return nil }
            directory.syncNamesSoon(on: node.world.fileSystem) { [log = node.log] error in
                log.error("directoryNotSynced", ["path": directory.path, "cause": error])
            }
            return path
        } catch {
            node.log.error("replicaNotRemoved", ["partition": name, "cause": error])
            return nil
        }
    }

    private static let removalPause = Duration.seconds(1)

    /// Removes the files of deleted logs, once the checkpoint files say nothing of them: a start that finds a row and
    /// no files takes the log for lost (`LogLoading`). On a full disk the checkpoints wait for the room.
    ///
    /// - Parameter round: of the checkpoints, in which the logs were deleted.
    func removeDeleted(_ paths: [String], in directory: LogDirectoryHandle, since round: Int) {
        // What is left in a directory that has failed goes after the next start.
        guard !paths.isEmpty, !directory.isOffline else { return }
        guard directory.areRowsGone(since: round) || directory.isFull else {
            cluster?.run { $0.checkpointsWanted?() }
            loop.arm(at: loop.now + Self.removalPause) {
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
                    log.warn("replicaNotDeleted", ["path": path, "cause": error])
                }
            }
        }
    }

    // MARK: Settings

    func settings(of topic: Identifier) -> TopicSettings {
        if let known = settingsByTopic[topic] { return known }
        let overrides = image.config(of: ConfigResource(.topic, topic))
        if overrides.isEmpty, let usualSettings { return usualSettings }
        var texts: [String: String] = [:]
        for (name, value) in overrides { texts[name] = value }
        let made = TopicSettings(
            TopicConfiguration(overrides: texts, broker: brokerSettings),
            producerExpiration: brokerSettings.duration("producer.id.expiration.ms"))
        // There may be thousands of topics without any of their own, and each costs hundreds of look-ups.
        if overrides.isEmpty { usualSettings = made } else { settingsByTopic[topic] = made }
        return made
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
            clusterDefault: texts(of: ""), own: texts(of: "\(nodeID.rawValue)"))
        if index == 0 {
            for problem in problems { node.log.warn("dynamicConfigIgnored", ["cause": problem]) }
            node.security.settingsChanged(brokerSettings)
            node.connections.settingsChanged(brokerSettings)
        }
        settingsByTopic = [:]
        usualSettings = nil
        groupSettingsChanged()
        shares.settingsChanged()
        transactions.settingsChanged()
        for partition in partitionsInOrder { partition.apply(settings(of: partition.name.topic)) }
    }

    private func texts(of broker: Identifier) -> [String: String] {
        var texts: [String: String] = [:]
        for (name, value) in image.config(of: ConfigResource(.broker, broker)) {
            texts[name] = value
        }
        return texts
    }

    /// A broker came, went or moved: fetchers connect anew, and ISRs may be joined.
    private func brokerChanged(_ id: BrokerID) {
        for fetcher in fetchersInOrder where fetcher.leader == id { fetcher.leaderChanged() }
        for partition in partitionsInOrder {
            partition.finishDeletions()
            if partition.assigned.replicas.contains(id) { partition.lookAgainAtHoles() }
        }
        transactions.brokerChanged(id)
        endOffsets.brokerChanged(id)
        sharePersister.brokerChanged(id)
    }
}

extension DirectoryID {
    /// Names no directory.
    fileprivate var isUnknown: Bool {
        self == .unassigned || self == .migrating || self == .lost
    }
}

extension AssignedState {
    /// A partition's state as the metadata has it.
    init(_ partition: PartitionImage) {
        self.init(
            leader: partition.leader ?? .none, leaderEpoch: partition.leaderEpoch,
            partitionEpoch: partition.partitionEpoch, replicas: partition.replicas,
            inSyncReplicas: partition.isr, isRecovering: partition.recoveryState == .recovering)
    }
}

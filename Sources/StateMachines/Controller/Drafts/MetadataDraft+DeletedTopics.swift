internal import InternalRecords
internal import Metadata
internal import Model

/// The methods that append the config records which store the state of deleted topics (`DeletedTopic`) and of cluster
/// mirrors (`ClusterMirror`).
extension MetadataDraft {
    /// Sets the config `key` of `resource`, or removes the config if `value` is nil. The metadata uses such configs for
    /// the internal state of deleted topics, cluster mirrors and mirrored topics. Appends no metadata record if the
    /// config already has that value.
    mutating func setState(_ key: String, to value: String?, in resource: ConfigResource) {
        guard image.config(key, of: resource) != value else { return }
        append(.config(ConfigRecord(resource.kind, resource.name, key, value)))
    }

    /// Stores the `configValues()` of a message in the state of a deleted topic.
    mutating func setState(_ key: String, toParts parts: [String], of topic: TopicID) {
        setState(key, toParts: parts, in: ConfigResource(deletedTopic: topic))
    }

    /// Stores a serialized value in the cluster metadata, as configs of `resource`. `resource` identifies a deleted
    /// topic, a cluster mirror or a mirrored topic.
    ///
    /// The caller has split the value into `parts`. Each part becomes one config: `<key>.0`, `<key>.1` and so on. If
    /// the previous value had more parts, this method removes the leftover configs.
    mutating func setState(_ key: String, toParts parts: [String], in resource: ConfigResource) {
        var index = 0
        while index < parts.count || image.config("\(key).\(index)", of: resource) != nil {
            setState("\(key).\(index)", to: index < parts.count ? parts[index] : nil, in: resource)
            index += 1
        }
    }

    /// Stores the latest undeletion attempt of a topic. The new name is reserved while the attempt is in progress.
    mutating func setRestore(_ restore: DeletedTopicRestore, of topic: TopicID) {
        setState(DeletedTopic.Key.restore, toParts: restore.configValues(), of: topic)
        setState(
            restore.name.text, to: restore.phase == .restoring ? topic.description : nil,
            in: .restoringTopics)
    }

    /// Removes all state of a deleted topic. The brokers then release its logs.
    mutating func removeState(ofDeletedTopic id: TopicID) {
        if let restore = image.deletedTopic(id)?.restore, restore.phase == .restoring {
            setState(restore.name.text, to: nil, in: .restoringTopics)
        }
        removeState(ConfigResource(deletedTopic: id))
        if image.topic(id) == nil { removeState(ConfigResource(mirroredTopic: id)) }
    }

    /// Removes a topic from its cluster mirror before the topic is deleted. This method keeps the topic's mirror state
    /// if the deletion can be undone and the topic has not failed over. After an undelete, a failover needs that state
    /// to know the offsets to which it must truncate the topic's logs.
    mutating func retainMirrorState(ofDeletedTopic id: TopicID) {
        let resource = ConfigResource(mirroredTopic: id)
        guard var state = image.mirroredTopic(id)?.state, state.phase != .stopped,
            image.deletedTopic(id) != nil
        else { return removeState(resource) }
        // The mirror's `cutTime` is the time up to which its topics are complete copies of their source topics. That
        // time will keep advancing, but the deleted topic will receive no more records. So store the current `cutTime`
        // in the topic's own state.
        //
        // If a planned failover is in progress, also remove the topic from that failover.
        if state.isInCut {
            state.cutTimeMs = image.cutTime(ofMirror: state.mirrorName)?.rawValue ?? -1
            state.isInCut = false
        }
        if state.phase == .switching { state.phase = .mirroring }
        setState(ClusterMirror.Key.topicState, toParts: state.configValues(), in: resource)
        setState(ClusterMirror.Key.mirrorName, to: nil, in: resource)
    }

    /// Adds an undeleted topic to its former cluster mirror again, and returns true. Returns false if the topic was not
    /// mirrored, if the topic is restored under a different name, or if the mirror no longer exists.
    mutating func restoreMirrorState(of topic: DeletedTopic, named name: Identifier) -> Bool {
        let resource = ConfigResource(mirroredTopic: topic.id)
        guard name == topic.name, let state = image.mirroredTopic(topic.id)?.state,
            image.definition(ofMirror: state.mirrorName)?.sourceClusterID == state.sourceClusterID
        else {
            removeState(resource)
            return false
        }
        setState(ClusterMirror.Key.mirrorName, to: state.mirrorName.text, in: resource)
        return true
    }

    /// Removes all configs that store the state of a deleted topic or a cluster mirror.
    mutating func removeState(_ resource: ConfigResource) {
        for key in image.config(of: resource).keys { setState(key, to: nil, in: resource) }
    }

    /// Returns what an undeletion must know about a topic that is about to be deleted.
    func layout(of topic: TopicImage, deletedAt date: Timestamp) -> DeletedTopicLayout {
        var layout = DeletedTopicLayout()
        layout.deletedAtMs = date.rawValue
        layout.configs = image.config(of: ConfigResource(.topic, topic.name)).map {
            DeletedTopicLayout.TopicConfig(name: $0.key, value: $0.value)
        }
        var brokers: Set<BrokerID> = []
        topic.forEachPartition { _, partition in
            let inSync = partition.replicas.filter(partition.reliesOnData)
            // A reassignment is not resumed, so a replica that it was still copying is left out.
            let replicas = partition.replicas.filter {
                !partition.addingReplicas.contains($0) || inSync.contains($0)
            }
            brokers.formUnion(replicas)
            layout.partitions.append(
                DeletedTopicLayout.PartitionLayout(
                    replicas: replicas.map(\.rawValue), inSyncReplicas: inSync.map(\.rawValue),
                    leaderEpoch: partition.leaderEpoch.rawValue,
                    partitionEpoch: partition.partitionEpoch.rawValue))
        }
        layout.brokers = brokers.sorted().map { id in
            let registered = image.broker(id).map { $0.directories + $0.offlineDirectories }
            return DeletedTopicLayout.ReplicaBroker(
                brokerID: id.rawValue, directories: (registered ?? []).map(\.uuid))
        }
        return layout
    }
}

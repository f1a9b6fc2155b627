public import InternalRecords
public import Model

/// A topic that a user has deleted and whose logs the brokers retain, so that it can be undeleted (decision 0154).
///
/// The state is stored in config records whose resource type is `deletedTopic` and whose resource name is the topic ID.
/// Creating this value decodes only the small parts of that state.
public struct DeletedTopic: Sendable {
    /// The config keys of the state. A message that may be long is stored under `<key>.0`, `<key>.1` and so on.
    public enum Key {
        public static let name = "name"
        public static let retainedSince = "retained.since.ms"
        public static let layout = "layout"
        public static let restore = "restore"

        /// The key of the latest report of `broker` about its copies.
        public static func copies(of broker: BrokerID) -> String { "copies.\(broker.rawValue)" }
        /// The key that records that the open transaction of `producer` was committed after the deletion.
        public static func commit(of producer: ProducerID) -> String {
            "commit.\(producer.rawValue)"
        }
        /// The key of the log end offset with which a partition that had open transactions was restored.
        public static func restoredEnd(of partition: Int32) -> String { "end.\(partition)" }
    }

    /// The ID that the topic had.
    public let id: TopicID
    /// The name that the topic had.
    public let name: Identifier
    /// The start of the retention period: the time of the deletion, or of the undeletion once that has completed.
    public let retainedSince: Timestamp
    /// The latest attempt to undelete the topic, or nil if there was no attempt.
    public let restore: DeletedTopicRestore?
    private let values: PersistentMap<String, String>

    /// Returns nil if the state is incomplete. That happens if Apache Kafka has dropped the older records from a
    /// snapshot.
    init?(id: TopicID, _ values: PersistentMap<String, String>) {
        guard let name = values[Key.name],
            let since = values[Key.retainedSince].flatMap({ Int64($0) })
        else { return nil }
        self.id = id
        self.name = Identifier(name)
        self.values = values
        retainedSince = Timestamp(since)
        restore = DeletedTopicRestore(configValues: values.parts(of: Key.restore))
    }

    /// The ID of the restored topic. A topic that gets another name also gets another ID, because a client with stale
    /// metadata would otherwise reach it under the old name.
    public var restoredID: TopicID {
        guard let restore, restore.name != name else { return id }
        return TopicID(UUID(high: id.uuid.high, low: id.uuid.low &+ 1))
    }

    /// The number of the undeletion attempt that is in progress, and the name that it gives the topic.
    public var attemptInProgress: (number: Int32, name: Identifier)? {
        guard let restore, restore.phase == .restoring else { return nil }
        return (restore.attempt, restore.name)
    }

    /// Returns the indexes of the partitions that had a replica on `broker`.
    public func partitions(on broker: BrokerID) -> [Int32] {
        let partitions = layout()?.partitions ?? []
        return partitions.indices.filter { partitions[$0].replicas.contains(broker.rawValue) }
            .map { Int32($0) }
    }

    /// Decodes the topic's configs and replica assignment. Returns nil if they are malformed.
    public func layout() -> DeletedTopicLayout? {
        DeletedTopicLayout(configValues: values.parts(of: Key.layout))
    }

    /// Decodes the latest report of `broker` about its copies. Returns nil if the broker has not sent a report.
    public func copies(of broker: BrokerID) -> DeletedTopicReport.TopicCopies? {
        DeletedTopicReport(configValues: values.parts(of: Key.copies(of: broker)))?
            .topics.first
    }

    /// Returns true if the transaction that `producer` had open at the deletion was committed afterwards.
    public func hasCommit(of producer: ProducerID) -> Bool {
        values.contains(Key.commit(of: producer))
    }

    /// Returns the log end offset with which the partition was restored, or nil if it had no open transactions then.
    public func restoredEnd(of partition: Int32) -> Offset? {
        values[Key.restoredEnd(of: partition)].flatMap { Int64($0) }.map { Offset($0) }
    }
}

extension PersistentMap<String, String> {
    /// Returns the values of the keys `<key>.0`, `<key>.1` and so on. These values are the parts of one encoded message
    /// that was split across several keys.
    func parts(of key: String) -> [String] {
        var parts: [String] = []
        while let part = self["\(key).\(parts.count)"] { parts.append(part) }
        return parts
    }
}

extension ConfigResource {
    /// The resource that reserves the names of the topics that are being restored. Each key is such a name, and its
    /// value is the ID of the deleted topic.
    public static let restoringTopics = ConfigResource(.deletedTopic, "")

    /// Creates the resource that stores the state of a deleted topic.
    public init(deletedTopic id: TopicID) { self.init(.deletedTopic, Identifier(id.description)) }

    /// The ID of the deleted topic whose state this resource stores, or nil for any other resource.
    public var deletedTopicID: TopicID? {
        kind == .deletedTopic ? UUID(name.text).map { TopicID($0) } : nil
    }
}

extension MetadataImage {
    /// Returns the retained state of the topic that had this ID. The state remains for a while after an undeletion.
    public func deletedTopic(_ id: TopicID) -> DeletedTopic? {
        configs[ConfigResource(deletedTopic: id)].flatMap { DeletedTopic(id: id, $0) }
    }

    /// Returns the deleted topic that had this ID, or that has this ID when it is restored under another name.
    public func deletedTopic(owningLogsOf id: TopicID) -> DeletedTopic? {
        guard hasDeletedTopics else { return nil }
        let original = TopicID(UUID(high: id.uuid.high, low: id.uuid.low &- 1))
        return deletedTopic(id) ?? deletedTopic(original)
    }

    /// Returns the deleted topic that is being restored under `name`.
    public func deletedTopic(restoringAs name: Identifier) -> DeletedTopic? {
        configs[.restoringTopics]?[name.text].flatMap { UUID($0) }
            .flatMap { deletedTopic(TopicID($0)) }
    }

    /// Returns the latest deletion of a topic with this name that has not been undeleted. Scans all deleted topics.
    public func latestDeletedTopic(named name: Identifier) -> DeletedTopic? {
        deletedTopicIDs
            .filter {
                config(DeletedTopic.Key.name, of: ConfigResource(deletedTopic: $0)) == name.text
            }
            .compactMap { deletedTopic($0) }.filter { $0.restore?.phase != .restored }
            .max { $0.retainedSince < $1.retainedSince }
    }

    /// The deleted topics that are being restored, sorted by their new names.
    public var restoringTopics: [DeletedTopic] {
        config(of: .restoringTopics).keys.compactMap { deletedTopic(restoringAs: Identifier($0)) }
    }

    /// True if the image has any state of deleted topics.
    public var hasDeletedTopics: Bool {
        var entries = configs.entries(from: .restoringTopics)
        return entries.next()?.key.kind == .deletedTopic
    }

    /// The IDs of all topics that have retained state, including state that is incomplete.
    public var deletedTopicIDs: [TopicID] {
        var ids: [TopicID] = []
        for (resource, _) in configs.entries(from: .restoringTopics) {
            guard resource.kind == .deletedTopic else { break }
            if let id = resource.deletedTopicID { ids.append(id) }
        }
        return ids
    }

    /// Returns true if the topic rejects DeleteTopics and DeleteRecords requests. `__remote_log_metadata` is protected
    /// unless its config is set to false, because Apache Kafka creates that topic without the config.
    public func isProtectedFromDeletion(_ topic: Identifier) -> Bool {
        let value = canonicalConfig("deletion.protection.enable", of: ConfigResource(.topic, topic))
        return value.map { $0 == "true" } ?? (topic == .remoteLogMetadataTopic)
    }
}

extension MetadataDelta {
    /// The IDs of the deleted topics whose retained state was added, changed or removed.
    public var changedDeletedTopics: [TopicID] { configs.elements.compactMap(\.deletedTopicID) }
}

public import Bytes
public import Model
public import Wire

/// A record of `__share_group_state`: how far the delivery of a partition to a share group has come (KIP-932).
public struct ShareStateRecord: Equatable, Sendable {
    public enum Content: Equatable, Sendable {
        /// All that is known.
        case snapshot(ShareSnapshotValue)
        /// What has changed since the snapshot.
        case update(ShareUpdateValue)
        /// Nothing is known any more.
        case tombstone
    }

    public var group: Identifier
    public var partition: PartitionKey
    public var content: Content

    public init(_ group: Identifier, _ partition: PartitionKey, _ content: Content) {
        self.group = group
        self.partition = partition
        self.content = content
    }

    /// Reads a record; nil for a type that this build does not know, which is to be passed over.
    public init?(key: SharedBytes, value: SharedBytes?) throws(DecodeError) {
        var reader = ByteReader(key)
        switch try reader.int16() {
        case ShareSnapshotKey.recordType:
            let known = try ShareSnapshotKey(from: &reader, version: 0)
            (group, partition) = (
                known.groupID, PartitionKey(TopicID(known.topicID), known.partition)
            )
            let value: ShareSnapshotValue? = try Framed.read(value)
            content = value.map(Content.snapshot) ?? .tombstone
        case ShareUpdateKey.recordType:
            let known = try ShareUpdateKey(from: &reader, version: 0)
            (group, partition) = (
                known.groupID, PartitionKey(TopicID(known.topicID), known.partition)
            )
            guard let value: ShareUpdateValue = try Framed.read(value) else { return nil }
            content = .update(value)
        default: return nil
        }
    }

    /// Key and value as they stand in the log.
    public func framed() throws(EncodeError) -> (key: SharedBytes, value: SharedBytes?) {
        let (topic, number) = (partition.topicID.uuid, partition.partition)
        if case .update(let value) = content {
            let key = ShareUpdateKey(groupID: group, topicID: topic, partition: number)
            return try (Framed.key(key), Framed.value(value, 0))
        }
        let key = ShareSnapshotKey(groupID: group, topicID: topic, partition: number)
        guard case .snapshot(let value) = content else { return try (Framed.key(key), nil) }
        return try (Framed.key(key), Framed.value(value, 0))
    }
}

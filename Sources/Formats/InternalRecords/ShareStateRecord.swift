public import Bytes
public import Model
public import Wire

/// A record in `__share_group_state`, which stores the delivery state of a share partition (KIP-932).
public struct ShareStateRecord: Equatable, Sendable {
    public enum Content: Equatable, Sendable {
        /// A snapshot of the share partition's complete state.
        case snapshot(ShareSnapshotValue)
        /// An incremental change since the last snapshot.
        case update(ShareUpdateValue)
        /// A tombstone, which deletes the share partition's state.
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

    /// Decodes a record. Returns nil for an unknown record type or an update without a value, which the caller should
    /// skip.
    public init?(key: SharedBytes, value: SharedBytes?) throws(DecodeError) {
        var reader = ByteReader(key)
        switch try reader.int16() {
        case ShareSnapshotKey.recordType:
            let known = try ShareSnapshotKey(from: &reader, version: 0)
            (group, partition) = (
                known.groupID, PartitionKey(TopicID(known.topicID), known.partition)
            )
            let value: ShareSnapshotValue? = try CoordinatorRecordFraming.read(value)
            content = value.map(Content.snapshot) ?? .tombstone
        case ShareUpdateKey.recordType:
            let known = try ShareUpdateKey(from: &reader, version: 0)
            (group, partition) = (
                known.groupID, PartitionKey(TopicID(known.topicID), known.partition)
            )
            guard let value: ShareUpdateValue = try CoordinatorRecordFraming.read(value) else {
                return nil
            }
            content = .update(value)
        default: return nil
        }
    }

    /// Encodes the key and value as they are stored in the log.
    public func framed() throws(EncodeError) -> (key: SharedBytes, value: SharedBytes?) {
        let (topic, number) = (partition.topicID.uuid, partition.partition)
        if case .update(let value) = content {
            let key = ShareUpdateKey(groupID: group, topicID: topic, partition: number)
            return try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        }
        let key = ShareSnapshotKey(groupID: group, topicID: topic, partition: number)
        guard case .snapshot(let value) = content else {
            return try (CoordinatorRecordFraming.key(key), nil)
        }
        return try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
    }
}

public import Bytes
public import Model
public import Wire

/// A group coordinator record in `__consumer_offsets`. A nil value is a tombstone.
public enum GroupRecord: Equatable, Sendable {
    case offset(OffsetCommitKey, OffsetCommitValue?)
    /// A committed offset of a deleted topic. A deleted topic can be restored (undeleted) for some time, so the offset
    /// is kept until the topic is either restored or permanently removed (docs/design/replication.md).
    case retainedOffset(RetainedOffsetKey, OffsetCommitValue?)
    case classicGroup(GroupMetadataKey, GroupMetadataValue?)
    case consumerGroup(ConsumerGroupMetadataKey, ConsumerGroupMetadataValue?)
    /// The partition metadata of a consumer group's subscribed topics. Only brokers before Kafka 4.1 write this record.
    case consumerTopics(ConsumerGroupPartitionMetadataKey, ConsumerGroupPartitionMetadataValue?)
    case consumerMember(ConsumerGroupMemberMetadataKey, ConsumerGroupMemberMetadataValue?)
    case consumerTarget(
        ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue?)
    case consumerTargetMember(
        ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue?)
    case consumerCurrent(
        ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupCurrentMemberAssignmentValue?)
    case consumerPattern(
        ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue?)
    case share(ShareGroupRecord)
    case streams(StreamsGroupRecord)
}

extension GroupRecord {
    /// Decodes a record. Returns nil for an unknown record type, which the caller should skip.
    public init?(key: SharedBytes, value: SharedBytes?) throws(DecodeError) {
        var reader = ByteReader(key)
        let type = try reader.int16()
        switch type {
        // Brokers before 0.9 wrote type 0, which has the same fields as type 1.
        case 0, 1:
            self = .offset(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case RetainedOffsetKey.recordType:
            self = .retainedOffset(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 2:
            self = .classicGroup(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 3:
            self = .consumerGroup(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 4:
            self = .consumerTopics(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 5:
            self = .consumerMember(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 6:
            self = .consumerTarget(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 7:
            self = .consumerTargetMember(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 8:
            self = .consumerCurrent(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 16:
            self = .consumerPattern(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        default:
            if let record = try ShareGroupRecord(type: type, key: &reader, value: value) {
                self = .share(record)
            } else if let record = try StreamsGroupRecord(type: type, key: &reader, value: value) {
                self = .streams(record)
            } else {
                return nil
            }
        }
    }

    /// Encodes the key and value as they are stored in the log.
    ///
    /// - Parameter isFlexible: False to write committed offsets in version 3, which Kafka reads without KIP-915.
    public func framed(
        isFlexible: Bool = true
    ) throws(EncodeError) -> (key: SharedBytes, value: SharedBytes?) {
        switch self {
        case .offset(let key, let value):
            // Only version 1 has a per-offset expiry timestamp. Version 4 adds the topic ID.
            let hasExpiry = (value?.expireTimestamp ?? -1) >= 0
            let version: Int16 = hasExpiry ? 1 : isFlexible ? 4 : 3
            return try (
                CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, version)
            )
        case .retainedOffset(let key, let value):
            return try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 4))
        case .classicGroup(let key, let value):
            return try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 3))
        case .consumerGroup(let key, let value):
            return try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .consumerTopics(let key, let value):
            return try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .consumerMember(let key, let value):
            return try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .consumerTarget(let key, let value):
            return try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .consumerTargetMember(let key, let value):
            return try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .consumerCurrent(let key, let value):
            return try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .consumerPattern(let key, let value):
            return try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .share(let record): return try record.framed()
        case .streams(let record): return try record.framed()
        }
    }

    /// The ID of the group that the record belongs to.
    public var groupID: Identifier {
        switch self {
        case .offset(let key, _): key.group
        case .retainedOffset(let key, _): key.group
        case .classicGroup(let key, _): key.group
        case .consumerGroup(let key, _): key.groupID
        case .consumerTopics(let key, _): key.groupID
        case .consumerMember(let key, _): key.groupID
        case .consumerTarget(let key, _): key.groupID
        case .consumerTargetMember(let key, _): key.groupID
        case .consumerCurrent(let key, _): key.groupID
        case .consumerPattern(let key, _): key.groupID
        case .share(let record): record.groupID
        case .streams(let record): record.groupID
        }
    }
}

internal import Bytes
public import Model
internal import Wire

/// A group coordinator record for a share group (KIP-932). A nil value is a tombstone.
public enum ShareGroupRecord: Equatable, Sendable {
    case member(ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue?)
    case group(ShareGroupMetadataKey, ShareGroupMetadataValue?)
    case target(ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue?)
    case targetMember(ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue?)
    case current(ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue?)
    /// The partitions for which the share coordinators keep state for the group.
    case states(ShareGroupStatePartitionMetadataKey, ShareGroupStatePartitionMetadataValue?)
}

extension ShareGroupRecord {
    /// Decodes a record of `type`. `reader` is positioned after the key's type prefix. Returns nil if `type` is not a
    /// share group record type.
    init?(
        type: Int16, key reader: inout ByteReader, value: SharedBytes?
    ) throws(DecodeError) {
        switch type {
        case 10:
            self = .member(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 11:
            self = .group(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 12:
            self = .target(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 13:
            self = .targetMember(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 14:
            self = .current(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 15:
            self = .states(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        default: return nil
        }
    }

    /// Encodes the key and value as they are stored in the log.
    func framed() throws(EncodeError) -> (key: SharedBytes, value: SharedBytes?) {
        switch self {
        case .member(let key, let value):
            try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .group(let key, let value):
            try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .target(let key, let value):
            try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .targetMember(let key, let value):
            try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .current(let key, let value):
            try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .states(let key, let value):
            try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        }
    }

    /// The ID of the group that the record belongs to.
    public var groupID: Identifier {
        switch self {
        case .member(let key, _): key.groupID
        case .group(let key, _): key.groupID
        case .target(let key, _): key.groupID
        case .targetMember(let key, _): key.groupID
        case .current(let key, _): key.groupID
        case .states(let key, _): key.groupID
        }
    }
}

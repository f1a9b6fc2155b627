internal import Bytes
public import Model
internal import Wire

/// What a coordinator stores of a share group (KIP-932). A missing value is a tombstone.
public enum ShareGroupRecord: Equatable, Sendable {
    case member(ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue?)
    case group(ShareGroupMetadataKey, ShareGroupMetadataValue?)
    case target(ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue?)
    case targetMember(ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue?)
    case current(ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue?)
    /// Of which partitions the share coordinators keep a state for the group.
    case states(ShareGroupStatePartitionMetadataKey, ShareGroupStatePartitionMetadataValue?)
}

extension ShareGroupRecord {
    /// Reads a record of `type`, whose key goes on in `reader`; nil for a type of another kind of group.
    init?(
        type: Int16, key reader: inout ByteReader, value: SharedBytes?
    ) throws(DecodeError) {
        switch type {
        case 10: self = .member(try .init(from: &reader, version: 0), try Framed.read(value))
        case 11: self = .group(try .init(from: &reader, version: 0), try Framed.read(value))
        case 12: self = .target(try .init(from: &reader, version: 0), try Framed.read(value))
        case 13: self = .targetMember(try .init(from: &reader, version: 0), try Framed.read(value))
        case 14: self = .current(try .init(from: &reader, version: 0), try Framed.read(value))
        case 15: self = .states(try .init(from: &reader, version: 0), try Framed.read(value))
        default: return nil
        }
    }

    /// Key and value as they stand in the log.
    func framed() throws(EncodeError) -> (key: SharedBytes, value: SharedBytes?) {
        switch self {
        case .member(let key, let value): try (Framed.key(key), Framed.value(value, 0))
        case .group(let key, let value): try (Framed.key(key), Framed.value(value, 0))
        case .target(let key, let value): try (Framed.key(key), Framed.value(value, 0))
        case .targetMember(let key, let value): try (Framed.key(key), Framed.value(value, 0))
        case .current(let key, let value): try (Framed.key(key), Framed.value(value, 0))
        case .states(let key, let value): try (Framed.key(key), Framed.value(value, 0))
        }
    }

    /// The group that the record is about.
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

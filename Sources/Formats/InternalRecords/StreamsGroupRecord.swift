internal import Bytes
public import Model
internal import Wire

/// A group coordinator record for a streams group (KIP-1071). A nil value is a tombstone.
public enum StreamsGroupRecord: Equatable, Sendable {
    case group(StreamsGroupMetadataKey, StreamsGroupMetadataValue?)
    case member(StreamsGroupMemberMetadataKey, StreamsGroupMemberMetadataValue?)
    case target(
        StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue?)
    case targetMember(
        StreamsGroupTargetAssignmentMemberKey, StreamsGroupTargetAssignmentMemberValue?)
    case current(
        StreamsGroupCurrentMemberAssignmentKey, StreamsGroupCurrentMemberAssignmentValue?)
    case topology(StreamsGroupTopologyKey, StreamsGroupTopologyValue?)
}

extension StreamsGroupRecord {
    /// Decodes a record of `type`. `reader` is positioned after the key's type prefix. Returns nil if `type` is not a
    /// streams group record type.
    init?(
        type: Int16, key reader: inout ByteReader, value: SharedBytes?
    ) throws(DecodeError) {
        switch type {
        case 17:
            self = .group(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 19:
            self = .member(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 20:
            self = .target(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 21:
            self = .targetMember(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 22:
            self = .current(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        case 23:
            self = .topology(
                try .init(from: &reader, version: 0), try CoordinatorRecordFraming.read(value))
        default: return nil
        }
    }

    /// Encodes the key and value as they are stored in the log.
    func framed() throws(EncodeError) -> (key: SharedBytes, value: SharedBytes?) {
        switch self {
        case .group(let key, let value):
            try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .member(let key, let value):
            try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .target(let key, let value):
            try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .targetMember(let key, let value):
            try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .current(let key, let value):
            try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        case .topology(let key, let value):
            try (CoordinatorRecordFraming.key(key), CoordinatorRecordFraming.value(value, 0))
        }
    }

    /// The ID of the group that the record belongs to.
    public var groupID: Identifier {
        switch self {
        case .group(let key, _): key.groupID
        case .member(let key, _): key.groupID
        case .target(let key, _): key.groupID
        case .targetMember(let key, _): key.groupID
        case .current(let key, _): key.groupID
        case .topology(let key, _): key.groupID
        }
    }

    /// True unless the record is a tombstone.
    public var hasValue: Bool {
        switch self {
        case .group(_, let value): value != nil
        case .member(_, let value): value != nil
        case .target(_, let value): value != nil
        case .targetMember(_, let value): value != nil
        case .current(_, let value): value != nil
        case .topology(_, let value): value != nil
        }
    }
}

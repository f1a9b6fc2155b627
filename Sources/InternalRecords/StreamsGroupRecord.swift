internal import Bytes
public import Model
internal import Wire

/// What a coordinator stores of a streams group (KIP-1071). A missing value is a tombstone.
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
    /// Reads a record of `type`, whose key goes on in `reader`; nil for a type of another kind of group.
    init?(
        type: Int16, key reader: inout ByteReader, value: SharedBytes?
    ) throws(DecodeError) {
        switch type {
        case 17: self = .group(try .init(from: &reader, version: 0), try Framed.read(value))
        case 19: self = .member(try .init(from: &reader, version: 0), try Framed.read(value))
        case 20: self = .target(try .init(from: &reader, version: 0), try Framed.read(value))
        case 21: self = .targetMember(try .init(from: &reader, version: 0), try Framed.read(value))
        case 22: self = .current(try .init(from: &reader, version: 0), try Framed.read(value))
        case 23: self = .topology(try .init(from: &reader, version: 0), try Framed.read(value))
        default: return nil
        }
    }

    /// Key and value as they stand in the log.
    func framed() throws(EncodeError) -> (key: SharedBytes, value: SharedBytes?) {
        switch self {
        case .group(let key, let value): try (Framed.key(key), Framed.value(value, 0))
        case .member(let key, let value): try (Framed.key(key), Framed.value(value, 0))
        case .target(let key, let value): try (Framed.key(key), Framed.value(value, 0))
        case .targetMember(let key, let value): try (Framed.key(key), Framed.value(value, 0))
        case .current(let key, let value): try (Framed.key(key), Framed.value(value, 0))
        case .topology(let key, let value): try (Framed.key(key), Framed.value(value, 0))
        }
    }

    /// The group that the record is about.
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

    /// Whether it says something of a group that exists, and does not take something back.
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

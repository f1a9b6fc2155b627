package import Bytes
internal import Model
internal import TextFormats
internal import Wire

/// A record of a coordinator's internal topic, decoded to JSON.
///
/// In the log, the key is prefixed with an int16 record type and the value with an int16 version.
package struct CoordinatorRecord {
    /// The internal topic that holds the record. Each topic numbers its record types independently.
    package enum InternalTopic: Sendable {
        /// The group coordinator's topic, `__consumer_offsets`.
        case groups
        /// The transaction coordinator's topic, `__transaction_state`.
        case transactions
        /// The share coordinator's topic, `__share_group_state`.
        case shares
    }

    package enum Failure: Error {
        case unknownType(Int16)
        case unreadable(DecodeError)
    }

    package let type: Int16
    package let key: String
    /// The version and JSON form of the record's value, or nil for a tombstone.
    package let value: (version: Int16, json: String)?

    /// Decodes the key and value of a record from a coordinator's internal topic.
    ///
    /// - Parameter decodesMemberMetadata: If true, the subscriptions and assignments of classic group members are also
    ///   decoded to JSON.
    package init(
        _ log: InternalTopic, key: SharedBytes, value: SharedBytes?,
        decodesMemberMetadata: Bool = false
    ) throws(Failure) {
        do {
            var reader = ByteReader(key)
            let type = try reader.int16()
            guard let kind = log.kinds.first(where: { $0.key.recordType == type }) else {
                throw Failure.unknownType(type)
            }
            self.type = type
            self.key = try kind.key.init(from: &reader, version: 0).json(version: 0)
            self.value = try value.map { bytes throws(DecodeError) in
                var reader = ByteReader(bytes)
                let version = try reader.int16()
                let message = try kind.value.init(from: &reader, version: version)
                if decodesMemberMetadata, let group = message as? GroupMetadataValue {
                    return (version, group.jsonWithDecodedMembers(version: version))
                }
                return (version, message.json(version: version))
            }
        } catch let error as DecodeError {
            throw .unreadable(error)
        } catch let failure as Failure {
            throw failure
        } catch {
            preconditionFailure("unexpected error type while decoding: \(error)")
        }
    }

    /// The record as one JSON object, in the format of the `kafka-console-consumer` formatters.
    package var line: String {
        let value = value.map { "{\"version\":\($0.version),\"data\":\($0.json)}" } ?? "null"
        return "{\"key\":{\"type\":\(type),\"data\":\(key)},\"value\":\(value)}"
    }
}

extension CoordinatorRecord.InternalTopic {
    typealias Kind = (key: any RecordMessage.Type, value: any RecordMessage.Type)

    fileprivate var kinds: [Kind] {
        switch self {
        case .groups: Self.groupKinds
        case .transactions: [(TransactionLogKey.self, TransactionLogValue.self)]
        case .shares:
            [
                (ShareSnapshotKey.self, ShareSnapshotValue.self),
                (ShareUpdateKey.self, ShareUpdateValue.self),
            ]
        }
    }

    private static let groupKinds: [Kind] = [
        (LegacyOffsetCommitKey.self, LegacyOffsetCommitValue.self),
        (OffsetCommitKey.self, OffsetCommitValue.self),
        (GroupMetadataKey.self, GroupMetadataValue.self),
        (ConsumerGroupMetadataKey.self, ConsumerGroupMetadataValue.self),
        (ConsumerGroupPartitionMetadataKey.self, ConsumerGroupPartitionMetadataValue.self),
        (ConsumerGroupMemberMetadataKey.self, ConsumerGroupMemberMetadataValue.self),
        (
            ConsumerGroupTargetAssignmentMetadataKey.self,
            ConsumerGroupTargetAssignmentMetadataValue.self
        ),
        (
            ConsumerGroupTargetAssignmentMemberKey.self,
            ConsumerGroupTargetAssignmentMemberValue.self
        ),
        (
            ConsumerGroupCurrentMemberAssignmentKey.self,
            ConsumerGroupCurrentMemberAssignmentValue.self
        ),
        (ShareGroupMemberMetadataKey.self, ShareGroupMemberMetadataValue.self),
        (ShareGroupMetadataKey.self, ShareGroupMetadataValue.self),
        (ShareGroupTargetAssignmentMetadataKey.self, ShareGroupTargetAssignmentMetadataValue.self),
        (ShareGroupTargetAssignmentMemberKey.self, ShareGroupTargetAssignmentMemberValue.self),
        (ShareGroupCurrentMemberAssignmentKey.self, ShareGroupCurrentMemberAssignmentValue.self),
        (ShareGroupStatePartitionMetadataKey.self, ShareGroupStatePartitionMetadataValue.self),
        (ConsumerGroupRegularExpressionKey.self, ConsumerGroupRegularExpressionValue.self),
        (StreamsGroupMetadataKey.self, StreamsGroupMetadataValue.self),
        (StreamsGroupMemberMetadataKey.self, StreamsGroupMemberMetadataValue.self),
        (
            StreamsGroupTargetAssignmentMetadataKey.self,
            StreamsGroupTargetAssignmentMetadataValue.self
        ),
        (StreamsGroupTargetAssignmentMemberKey.self, StreamsGroupTargetAssignmentMemberValue.self),
        (
            StreamsGroupCurrentMemberAssignmentKey.self,
            StreamsGroupCurrentMemberAssignmentValue.self
        ),
        (StreamsGroupTopologyKey.self, StreamsGroupTopologyValue.self),
    ]
}

extension RecordMessage {
    fileprivate func json(version: Int16) -> String {
        var json = JSONWriter()
        writeJSON(to: &json, version: version)
        return json.text
    }

    /// Decodes a version-prefixed message of the classic consumer protocol to JSON. Returns nil if decoding fails.
    fileprivate static func json(versioned bytes: SharedBytes) -> String? {
        var reader = ByteReader(bytes)
        do {
            // Newer versions only add fields at the end.
            let version = min(try reader.int16(), validVersions.upperBound)
            guard version >= 0 else { return nil }
            return try Self(from: &reader, version: version).json(version: version)
        } catch {
            return nil
        }
    }
}

extension GroupMetadataValue {
    /// Returns the group as JSON. For the `consumer` protocol type, member subscriptions and assignments are decoded
    /// too.
    fileprivate func jsonWithDecodedMembers(version: Int16) -> String {
        var frame = self
        frame.members = []
        // The members array is the last field of the group's JSON.
        return frame.json(version: version).dropLast("]}".count)
            + members.map { decodedJSON($0, version) }.joined(separator: ",") + "]}"
    }

    private func decodedJSON(_ member: MemberMetadata, _ version: Int16) -> String {
        var json = JSONWriter()
        member.writeJSON(to: &json, version: version)
        guard protocolType == "consumer" else { return json.text }
        var text = json.text
        for (name, bytes, decoded) in [
            (
                "subscription", member.subscription,
                ConsumerProtocolSubscription.json(versioned: member.subscription)
            ),
            (
                "assignment", member.assignment,
                ConsumerProtocolAssignment.json(versioned: member.assignment)
            ),
        ] {
            guard let decoded else { continue }
            // The replacement cannot match inside a string value, because quotes are escaped there.
            text = text.replacing(Self.field(name, bytes), with: "\"\(name)\":\(decoded)")
        }
        return text
    }

    private static func field(_ name: String, _ bytes: SharedBytes) -> String {
        var json = JSONWriter()
        json.name(name)
        json.bytes(bytes)
        return json.text
    }
}

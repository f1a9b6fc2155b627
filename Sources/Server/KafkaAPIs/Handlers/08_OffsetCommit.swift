internal import Bytes
internal import Coordinators
internal import Groups
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
package import WireMessages

/// The handler for OffsetCommit (v0 to v10), which stores a group's committed offsets.
///
/// Kafka 4 has removed v0 and v1. This broker accepts them without advertising them, because the clients that use them
/// do not send ApiVersions and would silently lose their offsets.
///
/// - v5: removes the retention time from the request (KIP-211).
/// - v6: adds the leader epoch (KIP-320).
/// - v7: adds the group instance ID for static membership (KIP-345).
/// - v9: supports the member epochs of the consumer protocol (KIP-848).
/// - v10: identifies topics by ID (KIP-848).
enum OffsetCommitHandler {
    private static let topicIDsFrom: Int16 = 10
    private static let epochsFrom: Int16 = 9

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: OffsetCommitRequest = try scope.request()
        let context = scope.context
        let image = scope.shard.context.image
        let request = commit(wire, context.version, image)
        guard request.hasKnownPartition else {
            return context.respond(response(request.errorCodes(after: .error(.none)), wire, image))
        }
        scope.submit(toGroup: request.groupID) { reply in
            response(request.errorCodes(after: reply), wire, image)
        } operation: { stateMachine, ticket, now, time in
            stateMachine.commit(request, ticket, now: now, time: time)
        }
    }

    private static func commit(
        _ wire: OffsetCommitRequest, _ version: Int16, _ image: MetadataImage
    ) -> OffsetCommit {
        var commit = OffsetCommit(
            wire.groupID,
            MemberIdentity(
                wire.memberID, instanceID: wire.groupInstanceID,
                generation: wire.generationIDOrMemberEpoch))
        commit.supportsMemberEpoch = version >= epochsFrom
        if wire.retentionTimeMs >= 0 { commit.retention = .milliseconds(wire.retentionTimeMs) }
        for topic in wire.topics {
            commit.add(
                topic.partitions, topicName: topic.name,
                topicID: version >= topicIDsFrom ? TopicID(topic.topicID) : nil, in: image)
        }
        return commit
    }

    private static func response(
        _ codes: [ErrorCode], _ wire: OffsetCommitRequest, _ image: MetadataImage
    ) -> OffsetCommitResponse {
        var index = 0
        let topics = wire.topics.map { topic in
            OffsetCommitResponse.OffsetCommitResponseTopic(
                name: topic.name, topicID: topic.topicID,
                partitions: topic.partitions.map { partition in
                    defer { index += 1 }
                    return .init(partitionIndex: partition.partitionIndex, errorCode: codes[index])
                })
        }
        // The reordering is slow, and changes only a response with a failed partition or a topic without partitions.
        guard codes.contains(where: { $0 != .none }) || topics.contains(where: \.partitions.isEmpty)
        else { return OffsetCommitResponse(topics: topics) }
        return OffsetCommitResponse(
            topics: topics.withUnknownPartitionsFirst(topicExists: image.hasTopic))
    }
}

extension MetadataImage {
    /// Returns true if the topic of a response entry exists, whether the entry has its name or its ID.
    func hasTopic(of entry: some TopicResults) -> Bool {
        topicID(named: entry.name) != nil || topic(TopicID(entry.topicID)) != nil
    }
}

/// The per-partition fields that OffsetCommit and TxnOffsetCommit requests have in common.
protocol OffsetCommitPartitionFields {
    var partitionIndex: Int32 { get }
    var committedOffset: Int64 { get }
    var committedLeaderEpoch: Int32 { get }
    var committedMetadata: String? { get }
}

extension OffsetCommitRequest.OffsetCommitRequestPartition: OffsetCommitPartitionFields {}
extension TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition: OffsetCommitPartitionFields {}

extension OffsetCommit {
    /// Adds an entry for each partition of one topic in a commit request. The entry has an error if the topic or the
    /// partition does not exist.
    ///
    /// - Parameter topicID: The topic's ID, or nil if the request version identifies topics by name.
    mutating func add(
        _ partitions: [some OffsetCommitPartitionFields], topicName: Identifier, topicID: TopicID?,
        in image: MetadataImage
    ) {
        var (name, id, partitionCount) = (topicName, TopicID.zero, 0)
        var notFound = ErrorCode.unknownTopicOrPartition
        if let knownID = topicID ?? image.topicID(named: topicName),
            let topic = image.topic(knownID)
        {
            (name, id, partitionCount) = (topic.name, topic.id, topic.partitionCount)
        } else if topicID != nil {
            notFound = .unknownTopicId
        }
        for wire in partitions {
            var entry = OffsetCommitEntry(topic: name, topicID: id, partition: wire.partitionIndex)
            entry.offset = Offset(wire.committedOffset)
            entry.leaderEpoch = LeaderEpoch(wire.committedLeaderEpoch)
            entry.metadata = wire.committedMetadata
            if !(0..<partitionCount).contains(Int(wire.partitionIndex)) { entry.error = notFound }
            entries.append(entry)
        }
    }

    /// False if none of the partitions exists. As in Kafka, such a request does not reach the coordinator.
    var hasKnownPartition: Bool { entries.contains { $0.error == .none } }

    /// Returns the error code of each entry. An unknown partition keeps its error if the whole request has failed.
    func errorCodes(after reply: GroupReply) -> [ErrorCode] {
        let codes = OffsetErrorCodes(reply)
        return entries.enumerated().map { $1.error == .none ? codes[$0] : $1.error }
    }
}

/// The error codes of an offset operation: either one per entry or one for the whole request.
struct OffsetErrorCodes {
    private let perEntry: [ErrorCode]
    /// The top-level error code. `message` is its description.
    let topLevel: ErrorCode
    let message: String?

    init(_ reply: GroupReply) {
        switch reply {
        case .offsets(let codes): (perEntry, topLevel, message) = (codes, .none, nil)
        case .error(let error, let text): (perEntry, topLevel, message) = ([], error, text)
        case .joined, .synced, .left, .heartbeat, .streams:
            preconditionFailure("Unexpected coordinator reply to an offset operation.")
        }
    }

    subscript(index: Int) -> ErrorCode { perEntry.isEmpty ? topLevel : perEntry[index] }
}

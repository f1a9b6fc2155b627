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
        let exchange = scope.exchange
        let request = commit(wire, exchange.version, scope.shard.context.image)
        scope.shard.coordinatorManager.coordinate(request.groupID) { error in
            exchange.respond(response(.error(error), wire))
        } _: { coordinator in
            coordinator.handle(request.groupID) { reply in
                exchange.respond(response(reply, wire))
            } _: { mind, ticket, now, time in
                mind.commit(request, ticket, now: now, time: time)
            }
        }
    }

    private static func commit(
        _ wire: OffsetCommitRequest, _ version: Int16, _ image: MetadataImage
    ) -> OffsetCommit {
        var commit = OffsetCommit(
            wire.groupID,
            MemberClaim(
                wire.memberID, instanceID: wire.groupInstanceID,
                generation: wire.generationIDOrMemberEpoch))
        commit.knowsEpochs = version >= epochsFrom
        if wire.retentionTimeMs >= 0 { commit.retention = .milliseconds(wire.retentionTimeMs) }
        for topic in wire.topics {
            let known =
                version >= topicIDsFrom
                ? image.topic(TopicID(topic.topicID)) : image.topic(named: topic.name)
            for partition in topic.partitions {
                var entry = OffsetEntry(partition, of: known, named: topic.name)
                if known == nil, version >= topicIDsFrom { entry.error = .unknownTopicId }
                commit.entries.append(entry)
            }
        }
        return commit
    }

    private static func response(
        _ reply: GroupReply, _ wire: OffsetCommitRequest
    ) -> OffsetCommitResponse {
        let codes = OffsetCodes(reply)
        var index = 0
        var response = OffsetCommitResponse()
        response.topics = wire.topics.map { topic in
            var shown = OffsetCommitResponse.OffsetCommitResponseTopic()
            shown.name = topic.name
            shown.topicID = topic.topicID
            shown.partitions = topic.partitions.map { partition in
                var answered = OffsetCommitResponse.OffsetCommitResponsePartition()
                answered.partitionIndex = partition.partitionIndex
                answered.errorCode = codes[index]
                index += 1
                return answered
            }
            return shown
        }
        return response
    }
}

/// The per-partition fields that OffsetCommit and TxnOffsetCommit requests have in common.
protocol WireOffset {
    var partitionIndex: Int32 { get }
    var committedOffset: Int64 { get }
    var committedLeaderEpoch: Int32 { get }
    var committedMetadata: String? { get }
}

extension OffsetCommitRequest.OffsetCommitRequestPartition: WireOffset {}
extension TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition: WireOffset {}

extension OffsetEntry {
    /// Creates the entry for a partition of a commit request. `topic` is nil if the topic does not exist.
    init(_ wire: some WireOffset, of topic: TopicImage?, named name: Identifier) {
        self.init(
            topic: topic?.name ?? name, topicID: topic?.id ?? .zero,
            partition: wire.partitionIndex)
        offset = Offset(wire.committedOffset)
        leaderEpoch = LeaderEpoch(wire.committedLeaderEpoch)
        metadata = wire.committedMetadata
        if topic?.partition(wire.partitionIndex) == nil { error = .unknownTopicOrPartition }
    }
}

/// The error codes of an offset operation: either one per entry or one for the whole request.
struct OffsetCodes {
    private let each: [ErrorCode]
    /// The top-level error code. `message` is its description.
    let all: ErrorCode
    let message: String?

    init(_ reply: GroupReply) {
        switch reply {
        case .offsets(let codes): (each, all, message) = (codes, .none, nil)
        case .error(let error, let text): (each, all, message) = ([], error, text)
        case .joined, .synced, .left, .heartbeat, .streams:
            preconditionFailure("Unexpected coordinator reply to an offset operation.")
        }
    }

    subscript(index: Int) -> ErrorCode { each.isEmpty ? all : each[index] }
}

internal import Bytes
internal import Model
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import ShareDelivery
internal import Shares
internal import Wire
internal import WireMessages

/// The handler for ShareAcknowledge (v1 and v2), which applies a share group member's acknowledgements (KIP-932).
///
/// - v2: adds acknowledgements that renew acquisition locks (KIP-1222).
enum ShareAcknowledgeHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: ShareAcknowledgeRequest = try scope.request()
        let (exchange, shard) = (scope.exchange, scope.shard)
        let member: ShareMember
        switch shard.shares.shareMember(request.groupID, request.memberID, scope.access) {
        case .success(let found): member = found
        case .failure(let refusal): return refuse(exchange, refusal.code)
        }
        let isLast = request.shareSessionEpoch == ShareSessions.lastEpoch
        do throws(ShareSessionRefusal) {
            try shard.context.node.shareSessions.use { sessions throws(ShareSessionRefusal) in
                guard sessions.has(member) else { throw .unknown }
                guard !isLast else { return }
                _ = try sessions.advance(member, request.shareSessionEpoch, wantsRecords: false)
            }
        } catch {
            return refuse(exchange, error.code)
        }
        let words = request.words
        shard.shares.acknowledge(words, by: member, scope.access) { answers in
            respond(exchange, shard, member, Array(zip(words.map(\.key), answers)))
            if isLast { shard.shares.endShareSession(of: member) }
        }
    }

    private static func refuse(_ exchange: Exchange, _ error: ErrorCode) {
        var response = ShareAcknowledgeResponse()
        response.errorCode = error
        exchange.respond(response)
    }

    private static func respond(
        _ exchange: Exchange, _ shard: Shard, _ member: ShareMember,
        _ answers: [(key: PartitionKey, answer: ShareAnswer)]
    ) {
        var leaders = LeaderEndpoints(image: shard.context.image, listener: exchange.listener.name)
        var response = ShareAcknowledgeResponse()
        response.acquisitionLockTimeoutMs = Int32(
            clamping: shard.shares.settings(of: member.group).lock.inMilliseconds)
        response.responses = answers.chunked { $0.key.topicID == $1.key.topicID }.map { topic in
            var told = ShareAcknowledgeResponse.ShareAcknowledgeTopicResponse()
            told.topicID = topic.first?.key.topicID.uuid ?? .zero
            told.partitions = topic.map { key, answer in
                leaders.note(answer.currentLeader)
                var partition = ShareAcknowledgeResponse.PartitionData()
                partition.partitionIndex = key.partition
                partition.errorCode = answer.error
                partition.currentLeader.leaderID = (answer.currentLeader?.id ?? .none).rawValue
                partition.currentLeader.leaderEpoch =
                    (answer.currentLeader?.epoch ?? .none).rawValue
                return partition
            }
            return told
        }
        response.nodeEndpoints = leaders.found.map {
            var node = ShareAcknowledgeResponse.NodeEndpoint()
            (node.nodeID, node.host, node.port, node.rack) = (
                $0.id.rawValue, $0.host, $0.port, $0.rack
            )
            return node
        }
        exchange.respond(response)
    }
}

extension ShareAcknowledgeRequest {
    fileprivate var words: [ShareWords] {
        topics.flatMap { topic in
            topic.partitions.map { partition in
                ShareWords(
                    PartitionKey(TopicID(topic.topicID), partition.partitionIndex),
                    partition.acknowledgementBatches.map {
                        .init(
                            first: Offset($0.firstOffset), last: Offset($0.lastOffset),
                            types: $0.acknowledgeTypes)
                    }, mayRenew: isRenewAck)
            }
        }
    }
}

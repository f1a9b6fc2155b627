internal import Bytes
internal import Coordinators
internal import Metadata
internal import Model
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Shares
internal import Wire
internal import WireMessages

/// The handler for ShareAcknowledge (v1 and v2), which applies a share group member's acknowledgements (KIP-932).
///
/// - v2: adds acknowledgements that renew acquisition locks (KIP-1222).
enum ShareAcknowledgeHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: ShareAcknowledgeRequest = try scope.request()
        let (context, shard) = (scope.context, scope.shard)
        let member: ShareSessionKey
        switch shard.shares.shareMember(request.groupID, request.memberID, scope.access) {
        case .success(let found): member = found
        case .failure(let rejection): return reject(context, rejection.code)
        }
        // Only a ShareFetch request can open a session.
        guard request.shareSessionEpoch != ShareSessionCache.firstEpoch else {
            return reject(context, .invalidShareSessionEpoch)
        }
        let isLast = request.shareSessionEpoch == ShareSessionCache.lastEpoch
        do throws(ShareSessionError) {
            try shard.context.node.shareSessions.withSessions {
                sessions throws(ShareSessionError) in
                guard sessions.has(member) else { throw .unknown }
                guard !isLast else { return }
                _ = try sessions.advance(member, request.shareSessionEpoch, wantsRecords: false)
            }
        } catch {
            return reject(context, error.code)
        }
        let acknowledgements = request.acknowledgements(in: shard.context.image)
        shard.shares.acknowledge(acknowledgements, by: member, scope.access) { results in
            respond(context, shard, member, Array(zip(acknowledgements.map(\.key), results)))
            if isLast { shard.shares.endShareSession(of: member) }
        }
    }

    private static func reject(_ context: RequestContext, _ error: ErrorCode) {
        context.respond(ShareAcknowledgeResponse(errorCode: error))
    }

    private static func respond(
        _ context: RequestContext, _ shard: Shard, _ member: ShareSessionKey,
        _ results: [(key: PartitionKey, result: SharePartitionResult)]
    ) {
        var leaders = LeaderEndpoints(image: shard.context.image, listener: context.listener.name)
        var response = ShareAcknowledgeResponse()
        response.acquisitionLockTimeoutMs = Int32(
            clamping: shard.shares.settings(of: member.group).lockDuration.inMilliseconds)
        response.responses = results.chunked { $0.key.topicID == $1.key.topicID }.map { topic in
            .init(
                topicID: topic.first?.key.topicID.uuid ?? .zero,
                partitions: topic.map { key, result in
                    leaders.add(result.currentLeader)
                    let leader = result.leaderFields()
                    return .init(
                        partitionIndex: key.partition, errorCode: result.error,
                        currentLeader: .init(leaderID: leader.id, leaderEpoch: leader.epoch))
                })
        }
        response.nodeEndpoints = leaders.endpoints.map {
            ShareAcknowledgeResponse.NodeEndpoint(
                nodeID: $0.id.rawValue, host: $0.host, port: $0.port, rack: $0.rack)
        }
        context.respond(response)
    }
}

extension ShareAcknowledgeRequest {
    /// Returns the partitions that the response lists: those with acknowledgements, and those that do not exist.
    fileprivate func acknowledgements(in image: MetadataImage) -> [PartitionAcknowledgements] {
        topics.flatMap { topic in
            topic.partitions.compactMap { partition in
                let key = PartitionKey(TopicID(topic.topicID), partition.partitionIndex)
                guard !partition.acknowledgementBatches.isEmpty || image.partition(key) == nil
                else { return nil }
                return PartitionAcknowledgements(
                    key,
                    partition.acknowledgementBatches.map {
                        .init(
                            first: Offset($0.firstOffset), last: Offset($0.lastOffset),
                            types: $0.acknowledgeTypes)
                    }, mayRenew: isRenewAck)
            }
        }
    }
}

internal import ClusterMembership
internal import Model
internal import Ports
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

extension RequestScope {
    /// Records a Fetch request for failover handling: which follower is alive, or which topics a consumer reads.
    func trackFetch(_ request: FetchRequest, by reader: FetchClient) {
        guard let connection else { return }
        switch reader {
        case .follower(let id, let epoch):
            guard connection.isFromNode == true else { return }
            connection.usage.follower = id
            SlowDiskReport(in: request)?.deliver(
                from: id, epoch: epoch, to: shard.context)
            ReferenceLatencyReport(in: request)?.deliver(to: shard.context)
            guard shard.replicaManager.isolationDetectorNeedsFetch(of: id) else { return }
            shard.controlPlane?.run { $0.isolationMonitor?.followerFetched(id) }
        case .consumer:
            for topic in request.topics {
                let id =
                    context.version >= 13
                    ? TopicID(topic.topicID) : shard.context.topicID(named: topic.topic)
                if let id { connection.recordTopicUse(id) }
            }
        }
    }
}

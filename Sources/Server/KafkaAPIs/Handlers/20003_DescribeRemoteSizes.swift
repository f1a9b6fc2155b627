internal import Bytes
internal import InternalRecords
internal import Metadata
internal import Model
internal import PrivateMessages
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore

/// The handler for DescribeRemoteSizes (v0), a private API. It returns the size of deleted topics in remote storage,
/// and omits the topics whose size this broker does not know yet (docs/design/tiered-storage.md).
enum DescribeRemoteSizesHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeRemoteSizesRequest = try scope.request()
        let requested = Set(request.topicIDs)
        var response = DescribeRemoteSizesResponse()
        for id in scope.shard.context.image.deletedTopicIDs where requested.contains(id.uuid) {
            guard let size = remoteSize(ofDeletedTopic: id, in: scope.shard) else { continue }
            response.topics.append(.init(topicID: id.uuid, sizeBytes: size))
        }
        scope.context.respond(response)
    }

    private static func remoteSize(ofDeletedTopic id: TopicID, in shard: Shard) -> Int64? {
        guard let layout = shard.context.image.deletedTopic(id)?.layout() else { return nil }
        let setting = layout.configs.first { $0.name == "remote.storage.enable" }
        guard setting?.value.filter({ !$0.isWhitespace }).lowercased() == "true" else { return 0 }
        return shard.replicaManager.remoteLogs?.remoteSize(
            ofDeletedTopic: id, partitionCount: layout.partitions.count)
    }
}

internal import Metadata
internal import Model
internal import RemoteLogMetadata
internal import Replicas
internal import ServerCore

/// Computes the remote sizes of the deleted topics that can still be undeleted. Confined to a shard's loop.
///
/// A deleted topic has no leader, so any broker reports its size. The first request for a topic makes the broker catch
/// up with the topic's metadata, because a size from partly replayed metadata would be too low.
final class DeletedTopicSizes {
    private enum MetadataState { case loading, loaded }

    private let service: RemoteLogService
    private let context: ShardContext
    private var states: [TopicID: MetadataState] = [:]

    init(service: RemoteLogService, context: ShardContext) {
        (self.service, self.context) = (service, context)
    }

    /// Returns the size in bytes of the topic's finished segments, or nil until the broker has read their metadata.
    func remoteSize(of topic: TopicID, partitionCount: Int) -> Int64? {
        // A catch-up would create the metadata topic.
        guard context.image.topicID(named: RemoteLogMetadataTopic.name) != nil else { return 0 }
        let keys = (0..<partitionCount).map { PartitionKey(topic, Int32($0)) }
        if states[topic] == nil { loadMetadata(of: topic, keys) }
        guard states[topic] == .loaded, service.metadata.loss == nil else { return nil }
        var size: Int64 = 0
        for key in keys {
            for segment in service.metadata[key]?.segments ?? []
            where segment.state == .copyFinished {
                size += Int64(segment.size)
            }
        }
        return size
    }

    private func loadMetadata(of topic: TopicID, _ keys: [PartitionKey]) {
        states = states.filter { $0.value == .loading || context.image.deletedTopic($0.key) != nil }
        states[topic] = .loading
        var (remainingCount, hasFailed) = (keys.count, false)
        for key in keys {
            service.metadata.catchUp(key, in: context) { [self] failure in
                remainingCount -= 1
                hasFailed = hasFailed || failure != nil
                // After a failure, the next request starts another attempt.
                if remainingCount == 0 { states[topic] = hasFailed ? nil : .loaded }
            }
        }
    }
}

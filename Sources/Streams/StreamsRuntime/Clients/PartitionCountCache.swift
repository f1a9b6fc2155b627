internal import ClientRuntime
internal import Model
internal import Ports

/// A cache of the partition counts of output topics, which custom partitioners need.
final class PartitionCountCache {
    private struct Entry {
        var count: Int?
        var nextRefresh = Instant.zero
        var missingSince: Instant
        var failure: ClientError?
    }

    private let cluster: LoopAdmin
    private let loop: any EventLoop
    private let settings: InstanceSettings
    private let wake: () -> Void
    private var entries: [String: Entry] = [:]

    init(
        cluster: LoopAdmin, loop: any EventLoop, settings: InstanceSettings,
        wake: @escaping () -> Void
    ) {
        self.cluster = cluster
        self.loop = loop
        self.settings = settings
        self.wake = wake
    }

    /// Returns a topic's partition count, or nil while the count is being fetched. Throws if the fetch has failed or
    /// the count is still unknown after `max.block.ms`.
    func count(of topic: String) throws(ClientError) -> Int? {
        var entry = entries[topic] ?? Entry(missingSince: loop.now)
        if entry.count == nil,
            entry.failure != nil || loop.now >= entry.missingSince + settings.producer.blockMax
        {
            entries[topic] = nil
            throw entry.failure
                ?? .timedOut(
                    operation: "fetching metadata for topic \(topic)",
                    limit: settings.producer.blockMax, cause: nil)
        }
        guard loop.now >= entry.nextRefresh else { return entry.count }
        entry.nextRefresh = .distantFuture
        entries[topic] = entry
        cluster.fetchTopics([topic], createsMissingTopics: true) { [weak self] in
            self?.handleMetadataResult($0, for: topic)
        }
        return entry.count
    }

    private func handleMetadataResult(
        _ result: Result<[String: TopicDescription], ClientError>, for topic: String
    ) {
        if let count = result.value?[topic]?.partitions.count {
            entries[topic]?.count = count
            entries[topic]?.nextRefresh = loop.now + settings.client(.producer).metadataMaxAge
        } else {
            entries[topic]?.nextRefresh = loop.now + settings.client(.producer).retryBackoff
            if let error = result.error, !error.isTransient { entries[topic]?.failure = error }
        }
        wake()
    }
}

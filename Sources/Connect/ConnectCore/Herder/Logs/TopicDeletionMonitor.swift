internal import ClientRuntime
internal import Model
internal import Ports
internal import Telemetry
internal import WireMessages

/// A periodic check that an internal topic still exists with the same topic ID.
///
/// Consumers and producers do not report a deletion. They wait for the topic, or create it again without compaction.
final class TopicDeletionMonitor {
    private static let interval = Duration.seconds(5)

    /// The error that describes the deletion, or nil while the topic exists.
    private(set) var deletion: ClientError?
    /// Called once, when a new topic has the name of the deleted one.
    var onReplaced: () -> Void = {}
    private let topic: Identifier
    private let client: ClientDriver
    private let log: Log
    private var topicID: UUID?
    /// Whether the last response lacked the topic. A single response may come from a broker with stale metadata.
    private var wasMissing = false
    private var isClosed = false

    init(_ topic: Identifier, client: ClientConfiguration, runtime: ClientRuntime, log: Log) {
        (self.topic, self.client, self.log) = (topic, ClientDriver(client, runtime: runtime), log)
    }

    /// Checks the topic now, and then at intervals until the monitor is closed.
    func check() {
        guard !isClosed else { return }
        var entry = MetadataRequest.MetadataRequestTopic()
        entry.name = topic
        var request = MetadataRequest()
        (request.topics, request.allowAutoTopicCreation) = ([entry], false)
        client.request(request, versions: 4...13, within: Self.interval) { [self] result in
            // The topic's reader and writer report all other failures.
            if let found = result.value?.topics.first { update(found) }
            let loop = client.runtime.loop
            loop.scheduleTimer(at: loop.now + Self.interval) { [weak self] in self?.check() }
        }
    }

    private func update(_ found: MetadataResponse.MetadataResponseTopic) {
        // Brokers before Kafka 2.8 report no topic IDs, so an ID can appear during an upgrade.
        let id = found.topicID == .zero ? nil : found.topicID
        if found.errorCode == .unknownTopicOrPartition {
            if exchange(&wasMissing, with: true) { reportDeletion() }
        } else if found.errorCode == .none, id == nil || topicID == nil || id == topicID {
            (topicID, wasMissing, deletion) = (id ?? topicID, false, nil)
        } else if found.errorCode == .none {
            reportDeletion()
            close()
            onReplaced()
        }
    }

    private func reportDeletion() {
        guard deletion == nil else { return }
        let message =
            "The internal topic \(topic) was deleted while this worker was running. Save the configurations of the "
            + "connectors, stop all workers, restore the topic or delete its replacement, and start the workers again."
        deletion = .rejected(.unknownTopicOrPartition, message: message)
        log.error("internalTopicDeleted", ["cause": message])
    }

    func close() {
        isClosed = true
        client.close()
    }
}

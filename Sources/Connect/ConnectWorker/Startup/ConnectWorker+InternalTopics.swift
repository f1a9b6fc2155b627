package import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import Model

extension ConnectWorker {
    /// Returns the offset, config and status topics that a distributed worker's properties file describes, and the
    /// settings of a client that can create them (KIP-1209).
    package static func internalTopics(ofWorkerFile path: String) throws -> (
        client: ClientConfiguration, topics: [NewTopic]
    ) {
        // Supply a placeholder `group.id`. The topics do not depend on it, and Kafka's tool does not require it.
        let settings = try settings(inFile: path).merging(["group.id": "unused"]) { own, _ in own }
        let properties = try WorkerProperties(settings, isDistributed: true)
        let topics = try properties.internalTopics()
        return (properties.client, [topics.offsets, topics.config, topics.status].map(\.newTopic))
    }
}

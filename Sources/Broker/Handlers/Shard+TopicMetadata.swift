internal import Metadata
internal import Model
internal import Ports

extension Shard {
    /// Returns the replicas that are on a fenced or unknown broker, or in an offline log directory.
    func offlineReplicas(of partition: PartitionImage) -> [BrokerID] {
        zip(partition.replicas, partition.directories).filter { id, directory in
            guard let broker = image.broker(id), !broker.isFenced else { return true }
            return !broker.hasOnline(directory)
        }.map(\.0)
    }

    /// Returns the broker to which clients should send admin requests. Every broker forwards them, so this broker
    /// names itself: it is known to be alive, whereas the active controller may just have died. A fenced broker is
    /// missing from the broker list and names another one.
    func advertisedController(on listener: String) -> BrokerID {
        if image.endpoint(of: nodeID, on: listener) != nil { return nodeID }
        return image.allBrokers.first { image.endpoint(of: $0.id, on: listener) != nil }?.id
            ?? .none
    }

    /// How long a request waits for a newly created topic to appear in this shard's metadata image.
    static let topicWaitMax = Duration.seconds(2)

    /// Runs `body` once all `topics` are in this shard's metadata image, or after `topicWaitMax`.
    func whenTopicsExist(_ topics: [Identifier], _ body: @escaping () -> Void) {
        guard topics.contains(where: { image.topicID(named: $0) == nil }) else {
            body()
            return
        }
        let wait = TopicCreationWaiter(topics: topics, body: body)
        topicWaits.append(wait)
        loop.scheduleTimer(at: loop.now + Self.topicWaitMax) {
            wait.finish()
            self.topicWaits.removeAll { $0.isDone }
        }
    }

    /// Creates an internal topic if it does not exist, and runs `body` once it is in this shard's metadata image.
    /// `body` also runs if creation fails, so it must check for the topic.
    func ensureInternalTopic(_ topic: Identifier, _ body: @escaping @Sendable (Shard) -> Void) {
        guard image.topicID(named: topic) == nil else {
            body(self)
            return
        }
        let bound = LoopBound(self, on: loop)
        controlPlane?.run { cluster in
            cluster.topicCreation.create([topic]) { failures in
                let isCreated = failures.isEmpty
                bound.run { shard in shard.whenTopicsExist(isCreated ? [topic] : []) { body(shard) }
                }
            }
        }
    }

    /// Completes the waits whose topics now exist. Called after each metadata update.
    func checkTopicWaits() {
        guard !topicWaits.isEmpty else { return }
        for wait in topicWaits
        where wait.topics.allSatisfy({ image.topicID(named: $0) != nil }) {
            wait.finish()
        }
        topicWaits.removeAll { $0.isDone }
    }
}

/// A callback that waits for topics to appear in the metadata image.
final class TopicCreationWaiter {
    let topics: [Identifier]
    private let body: () -> Void
    private(set) var isDone = false

    init(topics: [Identifier], body: @escaping () -> Void) {
        self.topics = topics
        self.body = body
    }

    func finish() {
        guard !isDone else { return }
        isDone = true
        body()
    }
}

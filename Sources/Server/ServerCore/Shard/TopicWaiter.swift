internal import Metadata
public import Model
internal import Ports

/// Delays work until topics appear in the shard's metadata image.
public final class TopicWaiter {
    private let context: ShardContext
    /// Responses that are waiting for topics to appear in this shard's metadata.
    public var topicWaits: [TopicCreationWaiter] = []

    public init(context: ShardContext) { self.context = context }

    /// How long a request waits for a newly created topic to appear in this shard's metadata image.
    static let topicWaitMax = Duration.seconds(2)

    /// Runs `body` once all `topics` are in this shard's metadata image, or after `topicWaitMax`.
    func whenTopicsExist(_ topics: [Identifier], _ body: @escaping () -> Void) {
        guard topics.contains(where: { context.image.topicID(named: $0) == nil }) else {
            body()
            return
        }
        let wait = TopicCreationWaiter(topics: topics, body: body)
        topicWaits.append(wait)
        context.loop.scheduleTimer(at: context.loop.now + Self.topicWaitMax) {
            wait.finish()
            self.topicWaits.removeAll { $0.isDone }
        }
    }

    /// Runs the waiting callbacks whose topics now exist. Called after each metadata update.
    public func checkTopicWaits() {
        guard !topicWaits.isEmpty else { return }
        for wait in topicWaits
        where wait.topics.allSatisfy({ context.image.topicID(named: $0) != nil }) {
            wait.finish()
        }
        topicWaits.removeAll { $0.isDone }
    }

    /// Creates an internal topic if it does not exist, and runs `body` once it is in this shard's metadata image.
    /// `body` also runs if creation fails, so it must check for the topic.
    public func ensureInternalTopic(_ topic: Identifier, _ body: @escaping () -> Void) {
        guard context.image.topicID(named: topic) == nil else {
            body()
            return
        }
        let bound = LoopBound((self, body), on: context.loop)
        context.controlPlane?.run { controlPlane in
            controlPlane.createTopics([topic]) { failures in
                let isCreated = failures.isEmpty
                bound.run { waiter, body in waiter.whenTopicsExist(isCreated ? [topic] : [], body) }
            }
        }
    }
}

/// A callback that waits for topics to appear in the metadata image.
public final class TopicCreationWaiter {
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

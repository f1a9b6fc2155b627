internal import Coordination
internal import Model
internal import ShareState
internal import Wire

/// What the five requests about the state of share partitions have in common (KIP-932): each names partitions of one
/// group, by topic, and is answered for each. So one way serves them all.
protocol ShareStateRequest: RequestMessage where Response: ShareStateResponse {
    associatedtype Topic: ShareStateTopic
    var groupID: Identifier { get set }
    var topics: [Topic] { get set }

    /// Whether it makes sense only for partitions that exist.
    static var needsPartition: Bool { get }
    /// Asks the coordinator's mind about one partition.
    static func ask(
        _ mind: inout ShareStateShard, _ key: ShareStateKey, _ part: Topic.Part, _ ticket: Ticket,
        _ time: Timestamp
    ) -> [ShareStateEffect]
    /// Writes what is known of a partition into the answer.
    static func tell(_ state: StoredShareState, in result: inout Response.Topic.Part)
}

protocol ShareStateResponse: ResponseMessage {
    associatedtype Topic: ShareStateTopic where Topic.Part: ShareStateResult
    var results: [Topic] { get set }
}

protocol ShareStateTopic: Sendable {
    associatedtype Part: ShareStatePart
    var topicID: UUID { get set }
    var partitions: [Part] { get set }
    init()
}

protocol ShareStatePart: Sendable {
    var partition: Int32 { get set }
    init()
}

protocol ShareStateResult: ShareStatePart {
    var errorCode: ErrorCode { get set }
}

extension ShareStateRequest {
    typealias Result = Response.Topic.Part

    static var needsPartition: Bool { true }

    /// Most requests only change something.
    static func tell(_ state: StoredShareState, in result: inout Result) {}

    /// Each partition that is asked about, in order.
    var parts: [(key: ShareStateKey, part: Topic.Part)] {
        topics.flatMap { topic in
            topic.partitions.map {
                let partition = PartitionKey(TopicID(topic.topicID), $0.partition)
                return (ShareStateKey(groupID, partition), $0)
            }
        }
    }

    /// The same request about some partitions only.
    init(_ group: Identifier, _ parts: [(key: ShareStateKey, part: Topic.Part)]) {
        self.init()
        groupID = group
        topics = parts.map { ($0.key.partition.topicID.uuid, $0.part) }.byShareTopic()
    }

    /// A request about some partitions; `fill` says more than which one a part is about.
    init(
        _ group: Identifier, about partitions: [PartitionKey],
        _ fill: (PartitionKey, inout Topic.Part) -> Void = { _, _ in }
    ) {
        self.init(
            group,
            partitions.map { partition in
                var part = Topic.Part()
                part.partition = partition.partition
                fill(partition, &part)
                return (ShareStateKey(group, partition), part)
            })
    }

    static func result(_ key: ShareStateKey, _ reply: ShareStateReply) -> Result {
        var result = Result()
        result.partition = key.partition.partition
        switch reply {
        case .done: break
        case .state(let state): tell(state, in: &result)
        case .refused(let error): result.errorCode = error
        }
        return result
    }
}

extension ShareStateResponse {
    /// - Parameter results: with the ids of their topics.
    init(_ results: [(UUID, Topic.Part)]) {
        self.init()
        self.results = results.byShareTopic()
    }

    /// A refusal of every partition that is asked about.
    init<Request: ShareStateRequest>(refusing request: Request, _ error: ErrorCode)
    where Request.Response == Self {
        self.init(
            request.parts.map { key, _ in
                (key.partition.topicID.uuid, Request.result(key, .refused(error)))
            })
    }
}

extension Array {
    /// Neighbours of one topic under its id.
    fileprivate func byShareTopic<Topic: ShareStateTopic>() -> [Topic]
    where Element == (UUID, Topic.Part) {
        var topics: [Topic] = []
        for (id, part) in self {
            if topics.last?.topicID != id {
                var topic = Topic()
                topic.topicID = id
                topics.append(topic)
            }
            topics[topics.count - 1].partitions.append(part)
        }
        return topics
    }
}

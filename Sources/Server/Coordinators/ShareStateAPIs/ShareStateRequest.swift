package import Model
package import Shares
package import Wire

/// The common interface of the five share state requests (KIP-932). Each lists one group's partitions by topic and
/// returns one result per partition, so one code path handles them all.
package protocol ShareStateRequest: RequestMessage where Response: ShareStateResponse {
    associatedtype Topic: ShareStateTopicData
    var groupID: Identifier { get set }
    var topics: [Topic] { get set }

    /// True if the request is valid only for partitions that exist.
    static var needsPartition: Bool { get }
    /// Passes one partition of the request to the coordinator's state machine.
    static func apply(
        _ stateMachine: inout ShareCoordinatorShard, _ key: ShareStateKey, _ part: Topic.Part,
        _ ticket: RequestTicket,
        _ time: Timestamp
    ) -> [ShareStateEffect]
    /// Copies a partition's stored state into its result.
    static func copyState(_ state: StoredShareState, in result: inout Response.Topic.Part)
}

package protocol ShareStateResponse: ResponseMessage {
    associatedtype Topic: ShareStateTopicData where Topic.Part: ShareStatePartitionResult
    var results: [Topic] { get set }
}

package protocol ShareStateTopicData: Sendable {
    associatedtype Part: ShareStatePartitionData
    var topicID: UUID { get set }
    var partitions: [Part] { get set }
    init(topicID: UUID, partitions: [Part])
}

package protocol ShareStatePartitionData: Sendable {
    var partition: Int32 { get set }
    init()
}

package protocol ShareStatePartitionResult: ShareStatePartitionData {
    var errorCode: ErrorCode { get set }
}

extension ShareStateRequest {
    package typealias Result = Response.Topic.Part

    package static var needsPartition: Bool { true }

    /// Copies no state into the result by default, because most share state requests return none.
    package static func copyState(_ state: StoredShareState, in result: inout Result) {}

    /// The partitions of the request, in order.
    var parts: [(key: ShareStateKey, part: Topic.Part)] {
        topics.flatMap { topic in
            topic.partitions.map {
                let partition = PartitionKey(TopicID(topic.topicID), $0.partition)
                return (ShareStateKey(groupID, partition), $0)
            }
        }
    }

    /// Creates a request from the given partition entries, for example a subset of another request.
    init(_ group: Identifier, _ parts: [(key: ShareStateKey, part: Topic.Part)]) {
        self.init()
        groupID = group
        topics = parts.map { ($0.key.partition.topicID.uuid, $0.part) }.byShareTopic()
    }

    /// Creates a request for `partitions`. `fill` sets each entry's fields other than the partition index.
    package init(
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
        case .state(let state): copyState(state, in: &result)
        case .rejected(let error): result.errorCode = error
        }
        return result
    }
}

extension ShareStateResponse {
    /// - Parameter results: The partition results, each with its topic ID.
    init(_ results: [(UUID, Topic.Part)]) {
        self.init()
        self.results = results.byShareTopic()
    }

    /// Creates a response in which every partition of `request` fails with `error`.
    package init<Request: ShareStateRequest>(rejecting request: Request, _ error: ErrorCode)
    where Request.Response == Self {
        self.init(
            request.parts.map { key, _ in
                (key.partition.topicID.uuid, Request.result(key, .rejected(error)))
            })
    }
}

extension Array {
    /// Groups consecutive elements that have the same topic ID.
    fileprivate func byShareTopic<Topic: ShareStateTopicData>() -> [Topic]
    where Element == (UUID, Topic.Part) {
        chunked { $0.0 == $1.0 }.map { chunk in
            Topic(topicID: chunk[chunk.startIndex].0, partitions: chunk.map(\.1))
        }
    }
}

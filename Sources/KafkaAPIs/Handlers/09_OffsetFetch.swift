internal import Bytes
internal import Coordinators
internal import Groups
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for OffsetFetch (v1 to v10), which returns committed offsets. An unknown group has no offsets and is not
/// an error.
///
/// - v2: can fetch all offsets of the group, and adds a top-level error code.
/// - v5: returns the leader epoch (KIP-320).
/// - v7: can require stable offsets (KIP-447).
/// - v8: fetches the offsets of several groups (KIP-709).
/// - v9: adds the member ID and member epoch (KIP-848).
/// - v10: identifies topics by ID (KIP-848).
enum OffsetFetchHandler {
    static let topicIDsFrom: Int16 = 10

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: OffsetFetchRequest = try scope.request()
        let exchange = scope.exchange
        let image = scope.shard.context.image
        let version = exchange.version
        let access = scope.access
        // An entry that lists its partitions has a result in proportion to its own size.
        let groups = scope.limitingRepeats(wire.groups) { $0.topics == nil ? $0.groupID : nil }
        let questions =
            version >= OffsetFetchRequest.groupsFrom
            ? groups.map {
                OffsetQuestion($0, mustBeStable: wire.requireStable, version, image, access)
            }
            : [OffsetQuestion(wire, image, access)]
        GroupQuery<OffsetAnswer>.run(on: scope.shard.coordinatorManager, questions.map(\.group)) { index, error in
            OffsetAnswer(failing: questions[index], error)
        } ask: { coordinator, index, reply in
            let question = questions[index]
            coordinator.whenTrusted { error in
                guard error == .none else { return reply(OffsetAnswer(failing: question, error)) }
                coordinator.whenCommitted(question.group) { error in
                    reply(coordinator.answer(question, error))
                }
            }
        } finish: { answers in
            exchange.respond(
                version >= OffsetFetchRequest.groupsFrom
                    ? OffsetFetchResponse(many: answers, version)
                    : OffsetFetchResponse(one: answers[0], version))
        }
    }
}

/// The part of an OffsetFetch request that concerns one group.
struct OffsetQuestion: Sendable {
    struct Topic: Sendable {
        var name: Identifier
        var id: TopicID
        /// The error from resolving or authorizing the topic.
        var error = ErrorCode.none
        let partitions: [Int32]

        /// Marks the topic as unauthorized if the client may not describe it.
        func authorized(by access: Access?) -> Topic {
            var topic = self
            if !access.mayDescribe(topic: name) { topic.error = .topicAuthorizationFailed }
            return topic
        }
    }

    let group: Identifier
    let claim: MemberClaim
    /// The requested topics. Nil selects all committed offsets of the group.
    let topics: [Topic]?
    /// If true, a partition with a pending transactional offset commit returns UNSTABLE_OFFSET_COMMIT (KIP-447).
    let mustBeStable: Bool
    /// The metadata image that resolves topic names to IDs in a request for all offsets.
    let image: MetadataImage
    let usesIDs: Bool
    /// Decides which topics a request for all offsets returns.
    let access: Access?

    init(_ wire: OffsetFetchRequest, _ image: MetadataImage, _ access: Access?) {
        self.access = access
        mustBeStable = wire.requireStable
        group = wire.groupID
        claim = MemberClaim("")
        topics = wire.topics?.map { topic in
            Topic(
                name: topic.name, id: image.topicID(named: topic.name) ?? .zero,
                partitions: topic.partitionIndexes
            ).authorized(by: access)
        }
        self.image = image
        usesIDs = false
    }

    init(
        _ wire: OffsetFetchRequest.OffsetFetchRequestGroup, mustBeStable: Bool, _ version: Int16,
        _ image: MetadataImage, _ access: Access?
    ) {
        self.access = access
        self.mustBeStable = mustBeStable
        let usesIDs = version >= OffsetFetchHandler.topicIDsFrom
        group = wire.groupID
        claim = MemberClaim(wire.memberID ?? "", generation: wire.memberEpoch)
        topics = wire.topics?.map { topic in
            guard usesIDs else {
                return Topic(
                    name: topic.name, id: image.topicID(named: topic.name) ?? .zero,
                    partitions: topic.partitionIndexes
                ).authorized(by: access)
            }
            let id = TopicID(topic.topicID)
            guard let known = image.topic(id) else {
                return Topic(
                    name: "", id: id, error: .unknownTopicId, partitions: topic.partitionIndexes)
            }
            return Topic(name: known.name, id: id, partitions: topic.partitionIndexes)
                .authorized(by: access)
        }
        self.image = image
        self.usesIDs = usesIDs
    }
}

/// The committed offsets of one group, or the error for that group.
struct OffsetAnswer: Sendable {
    struct Topic: Sendable {
        let name: Identifier
        let id: TopicID
        var partitions: [Partition]
    }

    struct Partition: Sendable {
        let index: Int32
        var found: CommittedOffset?
        var error = ErrorCode.none
    }

    let group: Identifier
    var error = ErrorCode.none
    var topics: [Topic] = []

    init(_ group: Identifier) { self.group = group }

    init(failing question: OffsetQuestion, _ error: ErrorCode) {
        group = question.group
        self.error = error
        topics = (question.topics ?? []).map { topic in
            Topic(
                name: topic.name, id: topic.id,
                partitions: topic.partitions.map { Partition(index: $0, error: error) })
        }
    }
}

extension GroupCoordinator {
    /// Returns the requested offsets of a group. `error` is set if the group's pending writes failed to commit.
    fileprivate func answer(_ question: OffsetQuestion, _ error: ErrorCode) -> OffsetAnswer {
        let fault = error == .none ? mayTell(question) : error
        if let fault, fault != .none { return OffsetAnswer(failing: question, fault) }
        var answer = OffsetAnswer(question.group)
        guard let topics = question.topics else {
            answer.topics = everything(question)
            return answer
        }
        answer.topics = topics.map { topic in
            OffsetAnswer.Topic(
                name: topic.name, id: topic.id,
                partitions: topic.partitions.map { index in
                    guard topic.error == .none else {
                        return OffsetAnswer.Partition(index: index, error: topic.error)
                    }
                    return partition(
                        index, of: topic.name, question,
                        mind.offset(
                            of: question.group, topic.name,
                            topic.id == .zero ? nil : topic.id, index))
                })
        }
        return answer
    }

    /// Returns the result for a partition whose committed offset is `found`.
    private func partition(
        _ index: Int32, of topic: Identifier, _ question: OffsetQuestion, _ found: CommittedOffset?
    ) -> OffsetAnswer.Partition {
        guard question.mustBeStable, mind.isUnstable(question.group, topic, index) else {
            return OffsetAnswer.Partition(index: index, found: found)
        }
        return OffsetAnswer.Partition(index: index, error: .unstableOffsetCommit)
    }

    private func mayTell(_ question: OffsetQuestion) -> ErrorCode? {
        // `whenTrusted` has confirmed the leadership as of the request's arrival. It may have ended since.
        guard refusal == nil else { return .notCoordinator }
        return mind.fault(ofFetch: question.claim, in: question.group)
    }

    private func everything(_ question: OffsetQuestion) -> [OffsetAnswer.Topic] {
        var topics: [OffsetAnswer.Topic] = []
        var hidden: Identifier?
        for (topic, partition, offset) in mind.offsets(of: question.group) where topic != hidden {
            if topics.last?.name != topic {
                guard question.access.canSee(.topic, topic) else {
                    hidden = topic
                    continue
                }
                let id = question.image.topicID(named: topic) ?? .zero
                // Skip a deleted topic if the response identifies topics by ID.
                guard !question.usesIDs || id != .zero else { continue }
                topics.append(OffsetAnswer.Topic(name: topic, id: id, partitions: []))
            }
            topics[topics.count - 1].partitions.append(
                self.partition(partition, of: topic, question, offset))
        }
        return topics
    }
}

extension OffsetFetchResponse {
    fileprivate init(one answer: OffsetAnswer, _ version: Int16) {
        self.init()
        if version >= OffsetFetchRequest.topLevelErrorFrom { errorCode = answer.error }
        guard errorCode == .none else { return }
        topics = answer.topics.map { topic in
            var shown = OffsetFetchResponseTopic()
            shown.name = topic.name
            shown.partitions = topic.partitions.map { partition in
                var told = OffsetFetchResponsePartition()
                told.partitionIndex = partition.index
                told.errorCode = partition.error
                told.committedOffset = (partition.found?.offset ?? .none).rawValue
                told.committedLeaderEpoch = (partition.found?.leaderEpoch ?? .none).rawValue
                told.metadata = partition.found?.metadata ?? ""
                return told
            }
            return shown
        }
    }

    fileprivate init(many answers: [OffsetAnswer], _ version: Int16) {
        self.init()
        groups = answers.map { answer in
            var group = OffsetFetchResponseGroup()
            group.groupID = answer.group
            group.errorCode = answer.error
            guard answer.error == .none else { return group }
            group.topics = answer.topics.map { topic in
                var shown = OffsetFetchResponseTopics()
                shown.name = topic.name
                shown.topicID = topic.id.uuid
                shown.partitions = topic.partitions.map { partition in
                    var told = OffsetFetchResponsePartitions()
                    told.partitionIndex = partition.index
                    told.errorCode = partition.error
                    told.committedOffset = (partition.found?.offset ?? .none).rawValue
                    told.committedLeaderEpoch = (partition.found?.leaderEpoch ?? .none).rawValue
                    told.metadata = partition.found?.metadata ?? ""
                    return told
                }
                return shown
            }
            return group
        }
    }
}

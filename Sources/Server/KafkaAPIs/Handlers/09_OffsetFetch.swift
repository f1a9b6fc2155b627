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
        let context = scope.context
        let image = scope.shard.context.image
        let version = context.version
        let access = scope.access
        // An entry that lists its partitions has a result in proportion to its own size.
        let groups = scope.droppingExcessDuplicates(wire.groups) {
            $0.topics == nil ? $0.groupID : nil
        }
        let requests =
            version >= OffsetFetchRequest.groupsFrom
            ? groups.map {
                GroupOffsetFetchRequest(
                    $0, requiresStable: wire.requireStable, version, image, access)
            }
            : [GroupOffsetFetchRequest(wire, image, access)]
        GroupCoordinatorQuery<GroupOffsetFetchResult>.run(
            on: scope.shard.coordinatorManager, requests.map(\.group)
        ) { index, error in
            GroupOffsetFetchResult(failing: requests[index], error)
        } query: { coordinator, index, reply in
            let request = requests[index]
            coordinator.whenLeaseIsValid { error in
                guard error == .none else {
                    return reply(GroupOffsetFetchResult(failing: request, error))
                }
                coordinator.whenCommitted(request.group) { error in
                    reply(coordinator.fetchOffsets(request, error))
                }
            }
        } finish: { results in
            context.respond(
                version >= OffsetFetchRequest.groupsFrom
                    ? OffsetFetchResponse(batchedGroups: results, version)
                    : OffsetFetchResponse(singleGroup: results[0], version))
        }
    }
}

/// The part of an OffsetFetch request that concerns one group.
struct GroupOffsetFetchRequest: Sendable {
    struct Topic: Sendable {
        var name: Identifier
        var id: TopicID
        /// The error code if the topic could not be resolved or the client is not authorized for it.
        var error = ErrorCode.none
        let partitions: [Int32]

        /// Marks the topic as unauthorized if the client may not describe it.
        func authorized(by access: RequestAuthorizer?) -> Topic {
            var topic = self
            if !access.mayDescribe(topic: name) { topic.error = .topicAuthorizationFailed }
            return topic
        }
    }

    let group: Identifier
    /// The member that sends the request, or nil for a client that is not a member.
    let member: MemberIdentity?
    /// The requested topics. Nil selects all committed offsets of the group.
    let topics: [Topic]?
    /// If true, a partition with a pending transactional offset commit returns UNSTABLE_OFFSET_COMMIT (KIP-447).
    let requiresStable: Bool
    /// The metadata image that resolves topic names to IDs in a request for all offsets.
    let image: MetadataImage
    let usesIDs: Bool
    /// The authorizer that filters the topics in the response to a request for all offsets.
    let access: RequestAuthorizer?

    init(_ wire: OffsetFetchRequest, _ image: MetadataImage, _ access: RequestAuthorizer?) {
        self.access = access
        requiresStable = wire.requireStable
        group = wire.groupID
        member = nil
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
        _ wire: OffsetFetchRequest.OffsetFetchRequestGroup, requiresStable: Bool, _ version: Int16,
        _ image: MetadataImage, _ access: RequestAuthorizer?
    ) {
        self.access = access
        self.requiresStable = requiresStable
        let usesIDs = version >= OffsetFetchHandler.topicIDsFrom
        group = wire.groupID
        member =
            wire.memberID == nil && wire.memberEpoch < 0
            ? nil : MemberIdentity(wire.memberID ?? "", generation: wire.memberEpoch)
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
struct GroupOffsetFetchResult: Sendable {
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

    init(failing request: GroupOffsetFetchRequest, _ error: ErrorCode) {
        group = request.group
        self.error = error
        topics = (request.topics ?? []).map { topic in
            Topic(
                name: topic.name, id: topic.id,
                partitions: topic.partitions.map { Partition(index: $0, error: error) })
        }
    }
}

extension GroupCoordinator {
    /// Returns the requested offsets of a group. `error` is set if the group's pending writes failed to commit.
    fileprivate func fetchOffsets(_ request: GroupOffsetFetchRequest, _ error: ErrorCode)
        -> GroupOffsetFetchResult
    {
        let groupError = error == .none ? fetchError(request) : error
        if let groupError, groupError != .none {
            return GroupOffsetFetchResult(failing: request, groupError)
        }
        var result = GroupOffsetFetchResult(request.group)
        result.topics = request.topics.map { offsets(of: $0, request) } ?? allOffsets(request)
        if request.requiresStable { hideUnstableOffsets(in: &result) }
        return result
    }

    private func offsets(
        of topics: [GroupOffsetFetchRequest.Topic], _ request: GroupOffsetFetchRequest
    ) -> [GroupOffsetFetchResult.Topic] {
        // As in Kafka, the unknown and the unauthorized topics come last.
        let ordered = topics.filter { $0.error == .none } + topics.filter { $0.error != .none }
        return ordered.map { topic in
            guard topic.error == .none else {
                return .init(
                    name: topic.name, id: topic.id,
                    partitions: topic.partitions.map { .init(index: $0, error: topic.error) })
            }
            let found = stateMachine.offsets(
                of: request.group, topic.name, topic.id == .zero ? nil : topic.id, topic.partitions)
            return .init(
                name: topic.name, id: topic.id,
                partitions: zip(topic.partitions, found).map { .init(index: $0, found: $1) })
        }
    }

    /// Replaces each offset for which a transaction has a pending commit by UNSTABLE_OFFSET_COMMIT.
    private func hideUnstableOffsets(in result: inout GroupOffsetFetchResult) {
        // Each access to the state machine from this module copies it.
        let stateMachine = stateMachine
        guard stateMachine.hasUnstableOffsets(result.group) else { return }
        let group = result.group
        for (position, topic) in result.topics.enumerated() {
            result.topics[position].partitions = topic.partitions.map {
                $0.error == .none && stateMachine.isUnstable(group, topic.name, $0.index)
                    ? .init(index: $0.index, error: .unstableOffsetCommit) : $0
            }
        }
    }

    private func fetchError(_ request: GroupOffsetFetchRequest) -> ErrorCode? {
        // `whenLeaseIsValid` has confirmed the leadership as of the request's arrival. It may have ended since.
        guard rejection == nil else { return .notCoordinator }
        return request.member.flatMap {
            stateMachine.validationError(ofFetch: $0, in: request.group)
        }
    }

    private func allOffsets(_ request: GroupOffsetFetchRequest) -> [GroupOffsetFetchResult.Topic] {
        var topics: [GroupOffsetFetchResult.Topic] = []
        var hidden: Identifier?
        for (topic, partition, offset) in stateMachine.offsets(of: request.group)
        where topic != hidden {
            if topics.last?.name != topic {
                guard request.access.canSee(.topic, topic) else {
                    hidden = topic
                    continue
                }
                let id = request.image.topicID(named: topic) ?? .zero
                // Skip a deleted topic if the response identifies topics by ID.
                guard !request.usesIDs || id != .zero else { continue }
                topics.append(GroupOffsetFetchResult.Topic(name: topic, id: id, partitions: []))
            }
            topics[topics.count - 1].partitions.append(.init(index: partition, found: offset))
        }
        return topics
    }
}

extension OffsetFetchResponse {
    fileprivate init(singleGroup result: GroupOffsetFetchResult, _ version: Int16) {
        self.init()
        if version >= OffsetFetchRequest.topLevelErrorFrom { errorCode = result.error }
        guard errorCode == .none else { return }
        topics = result.topics.map { topic in
            OffsetFetchResponseTopic(
                name: topic.name,
                partitions: topic.partitions.map { partition in
                    OffsetFetchResponsePartition(
                        partitionIndex: partition.index,
                        committedOffset: (partition.found?.offset ?? .none).rawValue,
                        committedLeaderEpoch: (partition.found?.leaderEpoch ?? .none).rawValue,
                        metadata: partition.found?.metadata ?? "", errorCode: partition.error)
                })
        }
    }

    fileprivate init(batchedGroups results: [GroupOffsetFetchResult], _ version: Int16) {
        self.init()
        groups = results.map { result in
            var group = OffsetFetchResponseGroup(groupID: result.group, errorCode: result.error)
            guard result.error == .none else { return group }
            group.topics = result.topics.map { topic in
                OffsetFetchResponseTopics(
                    name: topic.name, topicID: topic.id.uuid,
                    partitions: topic.partitions.map { partition in
                        OffsetFetchResponsePartitions(
                            partitionIndex: partition.index,
                            committedOffset: (partition.found?.offset ?? .none).rawValue,
                            committedLeaderEpoch: (partition.found?.leaderEpoch ?? .none).rawValue,
                            metadata: partition.found?.metadata ?? "", errorCode: partition.error)
                    })
            }
            return group
        }
    }
}

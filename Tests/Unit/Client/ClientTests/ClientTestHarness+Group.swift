import Bytes
import ClientCore
import InternalRecords
import Model
import TestSupport
import Testing
import Wire
import WireMessages

// Helpers that script the group coordinator's responses.

extension ClientTestHarness {
    /// Creates a harness for a consumer in group `g`. By default, topic `t` has two partitions led by node 1.
    static func group(
        topics: [Identifier: [BrokerID]] = ["t": [1, 1]],
        _ changeGroup: (inout GroupConfiguration) -> Void = { _ in },
        consumer change: (inout ConsumerConfiguration) -> Void = { _ in }
    ) -> ClientTestHarness {
        var group = GroupConfiguration(id: "g")
        changeGroup(&group)
        var consumer = ConsumerConfiguration()
        consumer.offsetReset = .earliest
        consumer.group = group
        change(&consumer)
        var cluster = Cluster()
        cluster.topics = topics
        return ClientTestHarness(cluster, consumer: consumer)
    }

    /// Removes and decodes the oldest pending request of this type.
    mutating func takeRequest<M: RequestMessage>(
        _ type: M.Type = M.self, sourceLocation: SourceLocation = #_sourceLocation
    ) throws -> (item: PendingRequest, request: M) {
        let index = try #require(
            pendingRequests.firstIndex { $0.header.apiKey == M.apiKey },
            "no \(M.apiKey) request is pending",
            sourceLocation: sourceLocation)
        let item = pendingRequests.remove(at: index)
        return (item, try item.request())
    }

    func hasPendingRequest(_ key: ApiKey) -> Bool {
        pendingRequests.contains { $0.header.apiKey == key }
    }

    mutating func reply(_ item: PendingRequest, _ response: some ResponseMessage) throws {
        respond(to: item, with: response)
        try run()
    }

    mutating func respondToFindCoordinator(_ node: BrokerID = 1, _ code: ErrorCode = .none) throws {
        let (item, request) = try takeRequest(FindCoordinatorRequest.self)
        #expect(request.coordinatorKeys == ["g"])
        var found = FindCoordinatorResponse.Coordinator()
        found.key = "g"
        found.errorCode = code
        found.nodeID = node.rawValue
        found.host = "h"
        found.port = code == .none ? Int32(Cluster.port(of: node)) : -1
        var response = FindCoordinatorResponse()
        response.coordinators = [found]
        try reply(item, response)
    }

    // MARK: Classic

    /// A group member other than the one under test.
    struct OtherMember {
        let id: Identifier
        var topics: [Identifier] = ["t"]
        var owned: [TopicPartition] = []
    }

    @discardableResult
    mutating func respondToJoinGroup(
        _ code: ErrorCode = .none, generation: Int32 = 1, memberID: Identifier = "me",
        leader: Identifier = "me", others: [OtherMember] = []
    ) throws -> JoinGroupRequest {
        let (item, request) = try takeRequest(JoinGroupRequest.self)
        var response = JoinGroupResponse()
        response.errorCode = code
        response.generationID = code == .none ? generation : -1
        response.memberID = memberID
        response.leader = leader
        response.protocolType = "consumer"
        let chosen = try #require(request.protocols.first)
        response.protocolName = chosen.name
        if leader == memberID, code == .none {
            var mine = JoinGroupResponse.JoinGroupResponseMember()
            mine.memberID = memberID
            mine.metadata = chosen.metadata
            response.members = [mine]
            for other in others {
                var member = JoinGroupResponse.JoinGroupResponseMember()
                member.memberID = other.id
                member.metadata = Self.subscription(other.topics, other.owned, generation - 1)
                response.members.append(member)
            }
        }
        try reply(item, response)
        return request
    }

    static func subscription(
        _ topics: [Identifier], _ owned: [TopicPartition], _ generation: Int32
    ) -> SharedBytes {
        var message = ConsumerProtocolSubscription()
        message.topics = topics
        message.generationID = generation
        message.ownedPartitions = owned.map { partition in
            var entry = ConsumerProtocolSubscription.TopicPartition()
            entry.topic = partition.topic
            entry.partitions = [partition.partition]
            return entry
        }
        var writer = ByteWriter()
        writer.int16(3)
        do { try message.encode(to: &writer, version: 3) } catch {
            Issue.record("cannot encode: \(error)")
        }
        return writer.finish()
    }

    /// Decodes the subscription in a JoinGroup request.
    static func decodeSubscription(_ request: JoinGroupRequest) throws
        -> ConsumerProtocolSubscription
    {
        let metadata = try #require(request.protocols.first).metadata
        var reader = ByteReader(metadata)
        let version = try reader.int16()
        return try ConsumerProtocolSubscription(from: &reader, version: version)
    }

    /// Responds to SyncGroup with `partitions`, or with the partitions that the member assigned to itself as leader.
    /// Returns the assignments in the request.
    @discardableResult
    mutating func respondToSyncGroup(
        _ partitions: [TopicPartition]? = nil, _ code: ErrorCode = .none
    ) throws -> [Identifier: [TopicPartition]] {
        let (item, request) = try takeRequest(SyncGroupRequest.self)
        var shares: [Identifier: [TopicPartition]] = [:]
        for entry in request.assignments {
            shares[entry.memberID] = try Self.partitions(entry.assignment)
        }
        var response = SyncGroupResponse()
        response.errorCode = code
        response.assignment = Self.assignment(partitions ?? shares[request.memberID] ?? [])
        try reply(item, response)
        return shares
    }

    static func assignment(_ partitions: [TopicPartition]) -> SharedBytes {
        var message = ConsumerProtocolAssignment()
        message.assignedPartitions = partitions.map { partition in
            var entry = ConsumerProtocolAssignment.TopicPartition()
            entry.topic = partition.topic
            entry.partitions = [partition.partition]
            return entry
        }
        var writer = ByteWriter()
        writer.int16(1)
        do { try message.encode(to: &writer, version: 1) } catch {
            Issue.record("cannot encode: \(error)")
        }
        return writer.finish()
    }

    private static func partitions(_ bytes: SharedBytes) throws -> [TopicPartition] {
        var reader = ByteReader(bytes)
        let version = try reader.int16()
        let message = try ConsumerProtocolAssignment(from: &reader, version: version)
        return message.assignedPartitions.flatMap { entry in
            entry.partitions.map { TopicPartition(entry.topic, $0) }
        }
    }

    mutating func respondToHeartbeat(_ code: ErrorCode = .none) throws {
        let (item, _) = try takeRequest(HeartbeatRequest.self)
        var response = HeartbeatResponse()
        response.errorCode = code
        try reply(item, response)
    }

    mutating func respondToLeaveGroup() throws -> LeaveGroupRequest {
        let (item, request) = try takeRequest(LeaveGroupRequest.self)
        try reply(item, LeaveGroupResponse())
        return request
    }

    // MARK: KIP-848

    @discardableResult
    mutating func respondToConsumerGroupHeartbeat(
        _ code: ErrorCode = .none, epoch: Int32 = 1, assigned: [Int32]? = nil,
        topic: Identifier = "t"
    ) throws -> ConsumerGroupHeartbeatRequest {
        let (item, request) = try takeRequest(ConsumerGroupHeartbeatRequest.self)
        var response = ConsumerGroupHeartbeatResponse()
        response.errorCode = code
        response.memberID = request.memberID
        response.memberEpoch = epoch
        response.heartbeatIntervalMs = 5_000
        if let assigned {
            var entry = ConsumerGroupHeartbeatResponse.TopicPartitions()
            entry.topicID = cluster.id(of: topic)
            entry.partitions = assigned
            var assignment = ConsumerGroupHeartbeatResponse.Assignment()
            assignment.topicPartitions = assigned.isEmpty ? [] : [entry]
            response.assignment = assignment
        }
        try reply(item, response)
        return request
    }

    // MARK: Offsets

    /// Responds to OffsetFetch with the same offset for all partitions. -1 means that no offset is committed.
    mutating func respondToOffsetFetch(_ offset: Int64, _ code: ErrorCode = .none) throws {
        let (item, request) = try takeRequest(OffsetFetchRequest.self)
        let wanted = try #require(request.groups.first)
        var group = OffsetFetchResponse.OffsetFetchResponseGroup()
        group.groupID = wanted.groupID
        group.errorCode = code
        group.topics = (wanted.topics ?? []).map { topic in
            var found = OffsetFetchResponse.OffsetFetchResponseTopics()
            found.name = topic.name
            found.partitions = topic.partitionIndexes.map { number in
                var entry = OffsetFetchResponse.OffsetFetchResponsePartitions()
                entry.partitionIndex = number
                entry.committedOffset = offset
                return entry
            }
            return found
        }
        var response = OffsetFetchResponse()
        response.groups = [group]
        try reply(item, response)
    }

    /// Responds to OffsetCommit and returns the request's offsets as `topic-partition=offset@epoch`.
    @discardableResult
    mutating func respondToOffsetCommit(_ code: ErrorCode = .none) throws -> [String] {
        let (item, request) = try takeRequest(OffsetCommitRequest.self)
        var response = OffsetCommitResponse()
        response.topics = request.topics.map { topic in
            var result = OffsetCommitResponse.OffsetCommitResponseTopic()
            (result.name, result.topicID) = (topic.name, topic.topicID)
            result.partitions = topic.partitions.map { partition in
                var entry = OffsetCommitResponse.OffsetCommitResponsePartition()
                entry.partitionIndex = partition.partitionIndex
                entry.errorCode = code
                return entry
            }
            return result
        }
        try reply(item, response)
        return request.topics.flatMap { topic in
            let name = cluster.topics.keys.first { cluster.id(of: $0) == topic.topicID }
            return topic.partitions.map {
                "\(name ?? topic.name)-\($0.partitionIndex)=\($0.committedOffset)"
                    + "@\(request.generationIDOrMemberEpoch)"
            }
        }
    }

    // MARK: Application actions

    mutating func poll() throws -> [FetchedChunk] {
        core.pollStarted(now: now)
        let chunks = try core.take()
        core.pollEnded(now: now)
        try run()
        return chunks
    }

    /// Makes the consumer the only member of a stable classic group, positioned at offset 5 of both partitions.
    mutating func becomeStable() throws {
        try core.subscribe(.topics(["t"]), now: now)
        try run()
        try respondToFindCoordinator()
        try respondToJoinGroup(.memberIdRequired)
        try respondToJoinGroup()
        try respondToSyncGroup()
        try respondToOffsetFetch(5)
    }
}

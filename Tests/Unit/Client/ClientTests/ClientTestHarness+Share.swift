import Bytes
import ClientCore
import Model
import TestSupport
import Testing
import Wire
import WireMessages

// Helpers that script the responses of a share group's coordinator and partition leaders.

extension ClientTestHarness {
    /// Creates a harness for a share consumer in group `g`. `topics` lists the leader of each partition.
    static func share(
        topics: [Identifier: [BrokerID]] = ["t": [1, 1]],
        _ change: (inout ShareConfiguration) -> Void = { _ in }
    ) -> ClientTestHarness {
        var share = ShareConfiguration(groupID: "g")
        change(&share)
        var cluster = Cluster()
        cluster.topics = topics
        return ClientTestHarness(cluster, share: share)
    }

    @discardableResult
    mutating func respondToShareGroupHeartbeat(
        _ code: ErrorCode = .none, epoch: Int32 = 1, assigned: [Int32]? = nil,
        topic: Identifier = "t"
    ) throws -> ShareGroupHeartbeatRequest {
        let (item, request) = try takeRequest(ShareGroupHeartbeatRequest.self)
        var response = ShareGroupHeartbeatResponse()
        response.errorCode = code
        response.memberID = request.memberID
        response.memberEpoch = epoch
        response.heartbeatIntervalMs = 5_000
        if let assigned {
            var entry = ShareGroupHeartbeatResponse.TopicPartitions()
            entry.topicID = cluster.id(of: topic)
            entry.partitions = assigned
            var assignment = ShareGroupHeartbeatResponse.Assignment()
            assignment.topicPartitions = assigned.isEmpty ? [] : [entry]
            response.assignment = assignment
        }
        try reply(item, response)
        return request
    }

    /// Joins the group, assigns these partitions of `t` and starts a poll.
    mutating func joinAndPoll(_ assigned: [Int32] = [0]) throws {
        try core.subscribeShareGroup(["t"], now: now)
        try run()
        try respondToFindCoordinator()
        try respondToShareGroupHeartbeat(assigned: assigned)
        try startSharePoll()
    }

    mutating func startSharePoll() throws {
        try core.sharePollStarted(now: now)
        try run()
    }

    /// Ends the poll and returns its records as `offset=value`, followed by `*count` for a redelivery.
    mutating func takeShareRecords() throws -> [String] {
        let records = try core.takeShareRecords()
        core.sharePollEnded(now: now)
        try run()
        return records.map {
            let count = $0.deliveryCount
            return "\($0.record.offset.rawValue)=\($0.record.value?.utf8 ?? "")"
                + (count == 1 ? "" : "*\(count)")
        }
    }

    mutating func acknowledge(_ offset: Offset, _ type: AcknowledgeType, partition: Int32 = 0)
        throws
    {
        try core.acknowledge(TopicPartition("t", partition), offset, type)
    }

    /// An acquired range: its first offset, last offset and delivery count.
    typealias AcquiredRange = (first: Int64, last: Int64, count: Int16)

    /// Responds to the oldest ShareFetch with records from one partition of `t`.
    @discardableResult
    mutating func respondToShareFetch(
        _ records: [SharedBytes] = [], _ acquired: [AcquiredRange] = [], of partition: Int32 = 0,
        _ code: ErrorCode = .none, error: ErrorCode = .none, acknowledged: ErrorCode = .none,
        leader: (BrokerID, LeaderEpoch)? = nil
    ) throws -> ShareFetchRequest {
        let (item, request) = try takeRequest(ShareFetchRequest.self)
        var data = ShareFetchResponse.PartitionData()
        data.partitionIndex = partition
        data.errorCode = code
        data.acknowledgeErrorCode = acknowledged.rawValue
        data.records = SharedBytes(records.flatMap(\.array))
        data.acquiredRecords = acquired.map { range in
            var entry = ShareFetchResponse.AcquiredRecords()
            entry.firstOffset = range.first
            entry.lastOffset = range.last
            entry.deliveryCount = range.count
            return entry
        }
        if let leader {
            data.currentLeader.leaderID = leader.0.rawValue
            data.currentLeader.leaderEpoch = leader.1.rawValue
        }
        var topic = ShareFetchResponse.ShareFetchableTopicResponse()
        topic.topicID = cluster.id(of: "t")
        topic.partitions = [data]
        var response = ShareFetchResponse()
        response.errorCode = error
        response.responses = error == .none ? [topic] : []
        try reply(item, response)
        return request
    }

    /// Responds to the oldest ShareAcknowledge with the same result for all its partitions.
    @discardableResult
    mutating func respondToShareAcknowledge(
        _ code: ErrorCode = .none, error: ErrorCode = .none
    ) throws -> ShareAcknowledgeRequest {
        let (item, request) = try takeRequest(ShareAcknowledgeRequest.self)
        var response = ShareAcknowledgeResponse()
        response.errorCode = error
        response.responses = request.topics.map { wanted in
            var topic = ShareAcknowledgeResponse.ShareAcknowledgeTopicResponse()
            topic.topicID = wanted.topicID
            topic.partitions = wanted.partitions.map { partition in
                var result = ShareAcknowledgeResponse.PartitionData()
                result.partitionIndex = partition.partitionIndex
                result.errorCode = code
                return result
            }
            return topic
        }
        try reply(item, response)
        return request
    }
}

extension ShareFetchRequest {
    /// The request's acknowledgements, formatted as `partition:first-last=type`.
    var acknowledgementSummary: [String] {
        topics.flatMap(\.partitions).flatMap { partition in
            partition.acknowledgementBatches.map {
                "\(partition.partitionIndex):\($0.firstOffset)-\($0.lastOffset)="
                    + $0.acknowledgeTypes.map { "\($0)" }.joined(separator: ",")
            }
        }
    }
}

extension ShareAcknowledgeRequest {
    /// The request's acknowledgements, formatted as `partition:first-last=type`.
    var acknowledgementSummary: [String] {
        topics.flatMap(\.partitions).flatMap { partition in
            partition.acknowledgementBatches.map {
                "\(partition.partitionIndex):\($0.firstOffset)-\($0.lastOffset)="
                    + $0.acknowledgeTypes.map { "\($0)" }.joined(separator: ",")
            }
        }
    }
}

package import Bytes
internal import Model
package import Raft
package import WireMessages

extension Raft.Response.KnownLeader {
    /// Creates the leader information from a response's term, leader ID and node endpoints.
    fileprivate init(_ term: Int32, _ leader: Int32, _ endpoints: [(Int32, String, Int)]) {
        let id = leader >= 0 ? BrokerID(leader) : nil
        let found = endpoints.first { $0.0 == leader }
        self.init(
            term: Term(term), leader: id,
            address: found.flatMap { found in
                UInt16(exactly: found.2).map { QuorumAddress(host: found.1, port: $0) }
            })
    }

    fileprivate var leaderID: Int32 { leader?.rawValue ?? -1 }

    /// Returns the leader's endpoint as the only element, or an empty array if the leader or its address is unknown.
    fileprivate func nodeEndpoints<Node: WireNodeEndpoint>() -> [Node] {
        guard let leader, let address else { return [] }
        return [Node(nodeID: leader.rawValue, host: address.host, port: address.port)]
    }
}

/// A node's endpoint, which several response types define with the same fields.
private protocol WireNodeEndpoint {
    init(nodeID: Int32, host: String, port: UInt16)
}

extension VoteResponse.NodeEndpoint: WireNodeEndpoint {}
extension BeginQuorumEpochResponse.NodeEndpoint: WireNodeEndpoint {}
extension EndQuorumEpochResponse.NodeEndpoint: WireNodeEndpoint {}
extension FetchSnapshotResponse.NodeEndpoint: WireNodeEndpoint {}

extension VoteResponse {
    package init(_ response: Raft.Response.VoteResponse, version: Int16) {
        self.init()
        let partition = PartitionData(
            errorCode: response.error, leaderID: response.knownLeader.leaderID,
            leaderEpoch: response.knownLeader.term.rawValue, voteGranted: response.isGranted)
        if response.error == .inconsistentClusterId { errorCode = response.error }
        topics = [TopicData(topicName: QuorumProtocol.topic, partitions: [partition])]
        if version >= 1 { nodeEndpoints = response.knownLeader.nodeEndpoints() }
    }

    var quorumResponse: Raft.Response? {
        guard let partition = topics.first?.partitions.first else { return nil }
        return .vote(
            Raft.Response.VoteResponse(
                error: errorCode != .none ? errorCode : partition.errorCode,
                knownLeader: .init(
                    partition.leaderEpoch, partition.leaderID,
                    nodeEndpoints.map { ($0.nodeID, $0.host, Int($0.port)) }),
                isGranted: partition.voteGranted))
    }
}

extension BeginQuorumEpochResponse {
    package init(_ response: Raft.Response.EpochResponse, version: Int16) {
        self.init()
        let partition = PartitionData(
            errorCode: response.error, leaderID: response.knownLeader.leaderID,
            leaderEpoch: response.knownLeader.term.rawValue)
        if response.error == .inconsistentClusterId { errorCode = response.error }
        topics = [TopicData(topicName: QuorumProtocol.topic, partitions: [partition])]
        if version >= 1 { nodeEndpoints = response.knownLeader.nodeEndpoints() }
    }

    var quorumResponse: Raft.Response? {
        guard let partition = topics.first?.partitions.first else { return nil }
        return .beginEpoch(
            Raft.Response.EpochResponse(
                error: errorCode != .none ? errorCode : partition.errorCode,
                knownLeader: .init(
                    partition.leaderEpoch, partition.leaderID,
                    nodeEndpoints.map { ($0.nodeID, $0.host, Int($0.port)) })))
    }
}

extension EndQuorumEpochResponse {
    package init(_ response: Raft.Response.EpochResponse, version: Int16) {
        self.init()
        let partition = PartitionData(
            errorCode: response.error, leaderID: response.knownLeader.leaderID,
            leaderEpoch: response.knownLeader.term.rawValue)
        if response.error == .inconsistentClusterId { errorCode = response.error }
        topics = [TopicData(topicName: QuorumProtocol.topic, partitions: [partition])]
        if version >= 1 { nodeEndpoints = response.knownLeader.nodeEndpoints() }
    }

    var quorumResponse: Raft.Response? {
        guard let partition = topics.first?.partitions.first else { return nil }
        return .endEpoch(
            Raft.Response.EpochResponse(
                error: errorCode != .none ? errorCode : partition.errorCode,
                knownLeader: .init(
                    partition.leaderEpoch, partition.leaderID,
                    nodeEndpoints.map { ($0.nodeID, $0.host, Int($0.port)) })))
    }
}

extension FetchResponse {
    package init(_ response: Raft.Response.FetchResponse, records: SharedBytes, version: Int16) {
        self.init()
        guard response.error != .inconsistentClusterId else {
            errorCode = response.error
            return
        }
        var partition = PartitionData()
        partition.errorCode = response.error
        partition.highWatermark = response.highWatermark.rawValue
        partition.lastStableOffset = response.highWatermark.rawValue
        partition.logStartOffset = response.logStart.rawValue
        partition.abortedTransactions = nil
        partition.records = records
        if version >= 12 {
            partition.currentLeader.leaderID = response.knownLeader.leaderID
            partition.currentLeader.leaderEpoch = response.knownLeader.term.rawValue
        }
        switch response.outcome {
        case _ where version < 12: break
        case .records: break
        case .diverging(let end):
            partition.divergingEpoch.epoch = end.epoch.rawValue
            partition.divergingEpoch.endOffset = end.offset.rawValue
        case .snapshot(let id):
            partition.snapshotID.epoch = id.epoch.rawValue
            partition.snapshotID.endOffset = id.offset.rawValue
        }
        var topic = FetchableTopicResponse()
        topic.topic = QuorumProtocol.topic
        topic.topicID = TopicID.metadata.uuid
        topic.partitions = [partition]
        responses = [topic]
        if version >= 16, let leader = response.knownLeader.leader,
            let address = response.knownLeader.address
        {
            var node = NodeEndpoint()
            node.nodeID = leader.rawValue
            node.host = address.host
            node.port = Int32(address.port)
            nodeEndpoints = [node]
        }
    }

    var quorumResponse: Raft.Response? {
        guard errorCode == .none else {
            return .fetch(
                Raft.Response.FetchResponse(
                    error: errorCode, knownLeader: .init(term: .zero, leader: nil)))
        }
        guard let partition = responses.first?.partitions.first else { return nil }
        let outcome: Raft.Response.FetchResponse.Outcome
        if partition.snapshotID.endOffset >= 0, partition.snapshotID.epoch >= 0 {
            outcome = .snapshot(
                OffsetAndEpoch(
                    offset: Offset(partition.snapshotID.endOffset),
                    epoch: LeaderEpoch(partition.snapshotID.epoch)))
        } else if partition.divergingEpoch.endOffset >= 0 {
            outcome = .diverging(
                OffsetAndEpoch(
                    offset: Offset(partition.divergingEpoch.endOffset),
                    epoch: LeaderEpoch(partition.divergingEpoch.epoch)))
        } else {
            outcome = .records(partition.records ?? .empty)
        }
        return .fetch(
            Raft.Response.FetchResponse(
                error: partition.errorCode,
                knownLeader: .init(
                    partition.currentLeader.leaderEpoch, partition.currentLeader.leaderID,
                    nodeEndpoints.map { ($0.nodeID, $0.host, Int($0.port)) }),
                highWatermark: Offset(partition.highWatermark),
                logStart: Offset(partition.logStartOffset), outcome: outcome))
    }
}

extension FetchSnapshotResponse {
    package init(
        _ response: Raft.Response.FetchSnapshotResponse, bytes: SharedBytes, version: Int16
    ) {
        self.init()
        guard response.error != .inconsistentClusterId else {
            errorCode = response.error
            return
        }
        let (id, leader) = (response.id, response.knownLeader)
        let partition = PartitionSnapshot(
            errorCode: response.error,
            snapshotID: .init(endOffset: id.offset.rawValue, epoch: id.epoch.rawValue),
            currentLeader: .init(leaderID: leader.leaderID, leaderEpoch: leader.term.rawValue),
            size: response.size, position: response.position, unalignedRecords: bytes)
        topics = [TopicSnapshot(name: QuorumProtocol.topic, partitions: [partition])]
        if version >= 1 { nodeEndpoints = response.knownLeader.nodeEndpoints() }
    }

    var quorumResponse: Raft.Response? {
        guard let partition = topics.first?.partitions.first else { return nil }
        return .fetchSnapshot(
            Raft.Response.FetchSnapshotResponse(
                error: errorCode != .none ? errorCode : partition.errorCode,
                knownLeader: .init(
                    partition.currentLeader.leaderEpoch, partition.currentLeader.leaderID,
                    nodeEndpoints.map { ($0.nodeID, $0.host, Int($0.port)) }),
                id: OffsetAndEpoch(
                    offset: Offset(partition.snapshotID.endOffset),
                    epoch: LeaderEpoch(partition.snapshotID.epoch)),
                size: partition.size, position: partition.position,
                bytes: partition.unalignedRecords))
    }
}

internal import Bytes
package import Model
package import Raft
internal import Wire
package import WireMessages

/// The supported API versions of the Raft requests, all of which address `__cluster_metadata-0`. This file also
/// converts those requests between their `Raft` and wire types.
package enum QuorumProtocol {
    package static let topic = TopicPartition.metadata.topic
    /// The supported Vote versions. Version 2 adds pre-vote (KIP-996).
    static let voteVersions: ClosedRange<Int16> = 2...2
    /// The supported BeginQuorumEpoch versions. Version 1 adds directory IDs (KIP-853).
    static let beginVersions: ClosedRange<Int16> = 1...1
    static let endVersions: ClosedRange<Int16> = 1...1
    /// The supported Fetch versions. Version 17 adds directory IDs and version 18 the high watermark, both as tagged
    /// fields. The replica ID is in `replicaState` from version 15 on.
    static let fetchVersions: ClosedRange<Int16> = 17...18
    static let fetchSnapshotVersions: ClosedRange<Int16> = 1...1
}

/// A listener endpoint, which several request types define with the same fields.
protocol WireEndpoint {
    init(name: String, host: String, port: UInt16)
    var name: String { get }
    var host: String { get }
    var port: UInt16 { get }
}

extension WireEndpoint {
    init(_ endpoint: VoterSet.Endpoint) {
        self.init(name: endpoint.listener, host: endpoint.address.host, port: endpoint.address.port)
    }

    var endpoint: VoterSet.Endpoint {
        VoterSet.Endpoint(listener: name, address: QuorumAddress(host: host, port: port))
    }
}

extension BeginQuorumEpochRequest.LeaderEndpoint: WireEndpoint {}
extension EndQuorumEpochRequest.LeaderEndpoint: WireEndpoint {}
extension AddRaftVoterRequest.Listener: WireEndpoint {}
extension UpdateRaftVoterRequest.Listener: WireEndpoint {}

extension VoteRequest {
    init(_ vote: Raft.Request.VoteRequest, clusterID: String) {
        self.init()
        self.clusterID = clusterID
        voterID = vote.voter?.id.rawValue ?? -1
        let partition = PartitionData(
            replicaEpoch: vote.term.rawValue, replicaID: vote.candidate.id.rawValue,
            replicaDirectoryID: vote.candidate.directoryID.uuid,
            voterDirectoryID: vote.voter?.directoryID.uuid ?? .zero,
            lastOffsetEpoch: vote.position.epoch.rawValue,
            lastOffset: vote.position.offset.rawValue, preVote: vote.isPreVote)
        topics = [TopicData(topicName: QuorumProtocol.topic, partitions: [partition])]
    }

    /// The equivalent Raft request, or nil unless the request addresses exactly the metadata partition.
    package var quorumRequest: Raft.Request? {
        guard topics.count == 1, topics[0].topicName == QuorumProtocol.topic,
            topics[0].partitions.count == 1, topics[0].partitions[0].partitionIndex == 0
        else { return nil }
        let partition = topics[0].partitions[0]
        return .vote(
            Raft.Request.VoteRequest(
                term: Term(partition.replicaEpoch),
                candidate: ReplicaKey(
                    BrokerID(partition.replicaID), DirectoryID(partition.replicaDirectoryID)),
                voter: voterID < 0
                    ? nil : ReplicaKey(BrokerID(voterID), DirectoryID(partition.voterDirectoryID)),
                position: OffsetAndEpoch(
                    offset: Offset(partition.lastOffset),
                    epoch: LeaderEpoch(partition.lastOffsetEpoch)),
                isPreVote: partition.preVote))
    }
}

extension BeginQuorumEpochRequest {
    init(_ begin: Raft.Request.BeginEpochRequest, clusterID: String) {
        self.init()
        self.clusterID = clusterID
        voterID = begin.voter?.id.rawValue ?? -1
        let partition = PartitionData(
            voterDirectoryID: begin.voter?.directoryID.uuid ?? .zero,
            leaderID: begin.leader.rawValue, leaderEpoch: begin.term.rawValue)
        topics = [TopicData(topicName: QuorumProtocol.topic, partitions: [partition])]
        leaderEndpoints = begin.endpoints.map(LeaderEndpoint.init)
    }

    package var quorumRequest: Raft.Request? {
        guard topics.count == 1, topics[0].topicName == QuorumProtocol.topic,
            topics[0].partitions.count == 1, topics[0].partitions[0].partitionIndex == 0
        else { return nil }
        let partition = topics[0].partitions[0]
        return .beginEpoch(
            Raft.Request.BeginEpochRequest(
                term: Term(partition.leaderEpoch), leader: BrokerID(partition.leaderID),
                voter: voterID < 0
                    ? nil : ReplicaKey(BrokerID(voterID), DirectoryID(partition.voterDirectoryID)),
                endpoints: leaderEndpoints.map(\.endpoint)))
    }
}

extension EndQuorumEpochRequest {
    init(_ end: Raft.Request.EndEpochRequest, clusterID: String) {
        self.init()
        self.clusterID = clusterID
        let partition = PartitionData(
            leaderID: end.leader.rawValue, leaderEpoch: end.term.rawValue,
            preferredCandidates: end.successors.map {
                ReplicaInfo(candidateID: $0.id.rawValue, candidateDirectoryID: $0.directoryID.uuid)
            })
        topics = [TopicData(topicName: QuorumProtocol.topic, partitions: [partition])]
        leaderEndpoints = end.endpoints.map(LeaderEndpoint.init)
    }

    package var quorumRequest: Raft.Request? {
        guard topics.count == 1, topics[0].topicName == QuorumProtocol.topic,
            topics[0].partitions.count == 1, topics[0].partitions[0].partitionIndex == 0
        else { return nil }
        let partition = topics[0].partitions[0]
        // Version 0 lists only node IDs.
        var successors = partition.preferredCandidates.map {
            ReplicaKey(BrokerID($0.candidateID), DirectoryID($0.candidateDirectoryID))
        }
        if successors.isEmpty {
            successors = partition.preferredSuccessors.map { ReplicaKey(BrokerID($0)) }
        }
        return .endEpoch(
            Raft.Request.EndEpochRequest(
                term: Term(partition.leaderEpoch), leader: BrokerID(partition.leaderID),
                successors: successors,
                endpoints: leaderEndpoints.map(\.endpoint)))
    }
}

extension FetchRequest {
    init(_ fetch: Raft.Request.FetchRequest, clusterID: String) {
        self.init()
        self.clusterID = clusterID
        replicaState.replicaID = fetch.replica.id.rawValue
        maxWaitMs = Int32(clamping: fetch.maxWait.inMilliseconds)
        minBytes = 0
        maxBytes = Int32(clamping: fetch.maxBytes)
        var partition = FetchPartition()
        partition.currentLeaderEpoch = fetch.term.rawValue
        partition.fetchOffset = fetch.offset.rawValue
        partition.lastFetchedEpoch = fetch.lastEpoch.rawValue
        partition.partitionMaxBytes = Int32(clamping: fetch.maxBytes)
        partition.replicaDirectoryID = fetch.replica.directoryID.uuid
        if let known = fetch.highWatermark { partition.highWatermark = known.rawValue }
        var topic = FetchTopic()
        topic.topicID = TopicID.metadata.uuid
        topic.partitions = [partition]
        topics = [topic]
        logOrigin = fetch.logOrigin
    }

    /// Returns the equivalent Raft request, or nil unless the request addresses exactly the metadata partition.
    package func quorumRequest(version: Int16) -> Raft.Request? {
        guard topics.count == 1, topics[0].partitions.count == 1,
            topics[0].partitions[0].partition == 0
        else { return nil }
        guard TopicID(topics[0].topicID) == .metadata || topics[0].topic == QuorumProtocol.topic
        else {
            return nil
        }
        let partition = topics[0].partitions[0]
        let id = version >= 15 ? replicaState.replicaID : replicaID
        let knowsWatermark = version >= 18 && partition.highWatermark != .max
        var fetch = Raft.Request.FetchRequest(
            term: Term(partition.currentLeaderEpoch),
            replica: ReplicaKey(BrokerID(id), DirectoryID(partition.replicaDirectoryID)),
            offset: Offset(partition.fetchOffset),
            lastEpoch: LeaderEpoch(partition.lastFetchedEpoch),
            highWatermark: knowsWatermark ? Offset(partition.highWatermark) : nil,
            maxWait: .milliseconds(Int64(maxWaitMs)), maxBytes: Int(maxBytes))
        fetch.logOrigin = logOrigin
        return .fetch(fetch)
    }
}

extension FetchSnapshotRequest {
    init(_ fetch: Raft.Request.FetchSnapshotRequest, clusterID: String) {
        self.init()
        self.clusterID = clusterID
        replicaID = fetch.replica.id.rawValue
        maxBytes = Int32(clamping: fetch.maxBytes)
        let partition = PartitionSnapshot(
            currentLeaderEpoch: fetch.term.rawValue,
            snapshotID: .init(endOffset: fetch.id.offset.rawValue, epoch: fetch.id.epoch.rawValue),
            position: fetch.position, replicaDirectoryID: fetch.replica.directoryID.uuid)
        topics = [TopicSnapshot(name: QuorumProtocol.topic, partitions: [partition])]
    }

    package var quorumRequest: Raft.Request? {
        guard topics.count == 1, topics[0].name == QuorumProtocol.topic,
            topics[0].partitions.count == 1, topics[0].partitions[0].partition == 0
        else { return nil }
        let partition = topics[0].partitions[0]
        return .fetchSnapshot(
            Raft.Request.FetchSnapshotRequest(
                term: Term(partition.currentLeaderEpoch),
                replica: ReplicaKey(
                    BrokerID(replicaID), DirectoryID(partition.replicaDirectoryID)),
                id: OffsetAndEpoch(
                    offset: Offset(partition.snapshotID.endOffset),
                    epoch: LeaderEpoch(partition.snapshotID.epoch)),
                position: partition.position, maxBytes: Int(maxBytes)))
    }
}

package import Bytes
internal import Configuration
internal import LogStorage
internal import Metadata
package import Model
internal import Ports
internal import Records
internal import Replication
internal import ServerCore
internal import Wire
internal import WireMessages

/// A client that fetches a partition's records from other replicas, to verify or rebuild the local log. Confined to the
/// partition's event loop.
package final class ReplicaReader {
    /// The reason why a replica did not return records.
    package struct FetchFailure: Error {
        package let cause: String
        /// True if a retry may succeed, for example because the leader was just elected or the broker is starting.
        package let isRetriable: Bool
        /// The error code of the replica's response, if the response had an error.
        private(set) var error: ErrorCode?
        /// The end of the records that a follower lacks from the fetch offset on, if it has lost or deleted them.
        package private(set) var missingEnd: Offset?

        init(_ cause: String, isRetriable: Bool = false) {
            self.cause = cause
            self.isRetriable = isRetriable
        }

        init(_ error: ErrorCode, logStartOffset: Offset) {
            let retriable: [ErrorCode] = [
                .unknownLeaderEpoch, .fencedLeaderEpoch, .notLeaderOrFollower, .unknownTopicId,
                .unknownTopicOrPartition, .replicaNotAvailable,
            ]
            self.init(error.name, isRetriable: retriable.contains(error))
            self.error = error
            let lacksRecords: [ErrorCode] = [
                .corruptMessage, .kafkaStorageError, .offsetOutOfRange,
            ]
            if lacksRecords.contains(error), logStartOffset > .zero { missingEnd = logStartOffset }
        }
    }

    /// The records that a replica has returned, and the offsets of its log.
    package struct Response {
        package let records: SharedBytes
        package let logStartOffset: Offset
        package let highWatermark: Offset
        /// The diverging epoch and its end offset, if the leader has reported that the local log differs from the
        /// leader's log. A fetch with the purpose `.comparison` requests this check.
        let divergence: OffsetAndEpoch?
        /// The entries of the `EpochStartsField`, which the leader returns for the purpose `.replacement`.
        let epochStarts: [LeaderEpochCache.Entry]
        package let tombstoneRemovalEnd: Offset?
    }

    /// The purpose of a fetch, which determines the optional fields of the request.
    package enum Purpose {
        case records
        /// A fetch that checks whether this replica's log has diverged from the leader's log (KIP-595). `lastEpoch` is
        /// the last leader epoch in this replica's log.
        case comparison(lastEpoch: LeaderEpoch)
        /// The fetch reads records in order to rebuild the local log.
        case replacement(LogCopyField)
        /// A fetch with which a leader requests that a follower set its log aside, if that log ends within the leader's
        /// missing oldest records. The request has the end of these records as its log start offset.
        case settingAside(missingEnd: Offset)
    }

    /// The maximum number of bytes per fetch.
    private static let fetchSize: Int32 = 1 << 20
    private static let timeout = Duration.seconds(10)

    private let partition: Partition
    private unowned let replicaManager: ReplicaManager
    private var context: ShardContext { replicaManager.context }
    private let connections: ReplicaConnectionPool

    /// - Parameter connections: Connections shared by successive readers. The caller is responsible for closing them.
    package init(
        _ partition: Partition, replicaManager: ReplicaManager,
        over connections: ReplicaConnectionPool? = nil
    ) {
        self.partition = partition
        self.replicaManager = replicaManager
        self.connections = connections ?? ReplicaConnectionPool(replicaManager.context)
    }

    /// Fetches about 1 MiB from `replica`, starting at `offset`. The fetch also succeeds if the replica has no records
    /// at `offset`.
    package func fetch(
        from offset: Offset, at replica: BrokerID, for purpose: Purpose = .records,
        completion: @escaping (Result<Response, FetchFailure>) -> Void
    ) {
        guard let peer = connections.peer(of: replica) else {
            return completion(
                .failure(FetchFailure("the replica's address is unknown", isRetriable: true)))
        }
        peer.send(
            request(from: offset, for: purpose), versions: FetchRequest.followerVersions,
            timeout: Self.timeout
        ) { [context] result in
            guard !context.isClosed else { return }
            completion(Self.response(in: result))
        }
    }

    package func close() { connections.close() }

    /// Builds a sessionless Fetch request that reads from another replica.
    ///
    /// If this replica is a follower, the request omits the replica ID, because a follower fetch at an earlier offset
    /// would retract its acknowledgements. If it is the leader, the request includes the ID, because followers would
    /// otherwise reject it. The broker epoch identifies the sender as a node, which needs no Read ACL on the topic.
    private func request(from offset: Offset, for purpose: Purpose) -> FetchRequest {
        var request = FetchRequest()
        request.replicaState.replicaEpoch = context.brokerEpoch.rawValue
        if partition.leader != nil { request.replicaState.replicaID = context.nodeID.rawValue }
        request.minBytes = 1
        request.maxBytes = Self.fetchSize
        request.sessionEpoch = -1
        var fetchPartition = FetchRequest.FetchPartition()
        fetchPartition.partition = partition.key.partition
        fetchPartition.currentLeaderEpoch = partition.assigned.leaderEpoch.rawValue
        fetchPartition.fetchOffset = offset.rawValue
        fetchPartition.partitionMaxBytes = Self.fetchSize
        switch purpose {
        case .records: break
        case .comparison(let lastEpoch): fetchPartition.lastFetchedEpoch = lastEpoch.rawValue
        case .replacement(let copy): fetchPartition.logCopy = copy.field
        case .settingAside(let missingEnd): fetchPartition.logStartOffset = missingEnd.rawValue
        }
        var topic = FetchRequest.FetchTopic()
        topic.topicID = partition.key.topicID.uuid
        topic.partitions = [fetchPartition]
        request.topics = [topic]
        return request
    }

    private static func response(
        in result: Result<FetchResponse, PeerError>
    ) -> Result<Response, FetchFailure> {
        switch result {
        case .failure(let error): return .failure(FetchFailure("\(error)", isRetriable: true))
        case .success(let response):
            let partitionData = response.responses.first?.partitions.first
            let error = partitionData?.errorCode ?? response.errorCode
            guard error == .none else {
                let start = Offset(partitionData?.logStartOffset ?? -1)
                return .failure(FetchFailure(error, logStartOffset: start))
            }
            guard let partitionData else {
                return .failure(FetchFailure("the response omits the partition"))
            }
            return .success(
                Response(
                    records: partitionData.records ?? .empty,
                    logStartOffset: Offset(partitionData.logStartOffset),
                    highWatermark: Offset(partitionData.highWatermark),
                    divergence: partitionData.divergence,
                    epochStarts: EpochStartsField.entries(in: partitionData),
                    tombstoneRemovalEnd: partitionData.tombstoneRemovalEnd.map { Offset($0) }))
        }
    }
}

extension FetchResponse.PartitionData {
    /// The diverging epoch and its end offset in the leader's log, or nil if the response reports no divergence.
    var divergence: OffsetAndEpoch? {
        guard divergingEpoch.endOffset >= 0 else { return nil }
        return OffsetAndEpoch(
            offset: Offset(divergingEpoch.endOffset), epoch: LeaderEpoch(divergingEpoch.epoch))
    }
}

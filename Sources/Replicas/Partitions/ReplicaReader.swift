internal import Bytes
internal import Configuration
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Records
internal import Replication
internal import ServerCore
internal import Wire
internal import WireMessages

/// A client that fetches a partition's records from other replicas, to verify or repair the local log. Confined to the
/// partition's event loop.
final class ReplicaReader {
    /// The reason why a replica did not return records.
    struct Refusal: Error {
        let cause: String
        /// True if a retry may succeed, for example because the leader was just elected or the broker is starting.
        let isPassing: Bool

        init(_ cause: String, isPassing: Bool = false) {
            self.cause = cause
            self.isPassing = isPassing
        }

        init(_ error: ErrorCode) {
            let passing: [ErrorCode] = [
                .unknownLeaderEpoch, .fencedLeaderEpoch, .notLeaderOrFollower, .unknownTopicId,
                .unknownTopicOrPartition, .replicaNotAvailable,
            ]
            self.init(error.name, isPassing: passing.contains(error))
        }
    }

    /// The maximum number of bytes per fetch.
    private static let fetchSize: Int32 = 1 << 20
    private static let timeout = Duration.seconds(10)

    private let partition: Partition
    private unowned let replicaManager: ReplicaManager
    private var context: ShardContext { replicaManager.context }
    private let lines: ReplicaLines

    /// - Parameter lines: Connections shared by successive readers. The caller is responsible for closing them.
    init(_ partition: Partition, replicaManager: ReplicaManager, over lines: ReplicaLines? = nil) {
        self.partition = partition
        self.replicaManager = replicaManager
        self.lines = lines ?? ReplicaLines(replicaManager.context)
    }

    /// Fetches about 1 MiB from `replica`, starting at `offset`.
    func read(
        from offset: Offset, at replica: BrokerID,
        completion: @escaping (Result<SharedBytes, Refusal>) -> Void
    ) {
        guard let peer = lines.peer(of: replica) else {
            return completion(.failure(Refusal("the replica's address is unknown", isPassing: true)))
        }
        peer.send(request(from: offset), versions: FetchRequest.followerVersions, timeout: Self.timeout) {
            [weak self] answer in
            guard let self, !self.context.isClosed else { return }
            completion(Self.records(in: answer))
        }
    }

    func close() { lines.close() }

    /// Builds a sessionless fetch request. A follower omits its replica ID, because a follower fetch at an earlier
    /// offset would retract its acknowledgements. A leader sends its ID, because a follower would otherwise reject the
    /// fetch. The broker epoch identifies the sender as a node, which needs no Read ACL on the topic.
    private func request(from offset: Offset) -> FetchRequest {
        var request = FetchRequest()
        request.replicaState.replicaEpoch = context.brokerEpoch.rawValue
        if partition.leader != nil { request.replicaState.replicaID = context.nodeID.rawValue }
        request.minBytes = 1
        request.maxBytes = Self.fetchSize
        request.sessionEpoch = -1
        var asked = FetchRequest.FetchPartition()
        asked.partition = partition.key.partition
        asked.currentLeaderEpoch = partition.assigned.leaderEpoch.rawValue
        asked.fetchOffset = offset.rawValue
        asked.partitionMaxBytes = Self.fetchSize
        var topic = FetchRequest.FetchTopic()
        topic.topicID = partition.key.topicID.uuid
        topic.partitions = [asked]
        request.topics = [topic]
        return request
    }

    private static func records(
        in answer: Result<FetchResponse, PeerError>
    ) -> Result<SharedBytes, Refusal> {
        switch answer {
        case .failure(let error): return .failure(Refusal("\(error)", isPassing: true))
        case .success(let response):
            let told = response.responses.first?.partitions.first
            let error = told?.errorCode ?? response.errorCode
            guard error == .none else { return .failure(Refusal(error)) }
            guard let bytes = told?.records, !bytes.isEmpty else {
                return .failure(Refusal("the replica returned no records"))
            }
            return .success(bytes)
        }
    }
}

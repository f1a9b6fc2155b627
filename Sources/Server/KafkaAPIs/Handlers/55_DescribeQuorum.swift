internal import Bytes
internal import ClusterMembership
internal import KRaftServer
internal import Model
internal import Ports
internal import Raft
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handler for DescribeQuorum (v0 to v2), which returns the state of the metadata quorum (KIP-595). Brokers forward
/// the request to the active controller.
///
/// - v1: returns the last fetch time and last caught-up time of each replica (KIP-836).
/// - v2: returns directory IDs and the endpoints of the voters (KIP-853).
enum DescribeQuorumHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeQuorumRequest = try scope.request()
        let context = scope.context
        guard scope.context.listener.kind == .controller else {
            scope.forward()
            return
        }
        let isMetadataPartition =
            request.topics.count == 1 && request.topics[0].topicName == QuorumProtocol.topic
            && request.topics[0].partitions.map(\.partitionIndex) == [0]
        scope.withQuorum { driver in
            guard isMetadataPartition else {
                context.respond(errorResponse(.unknownTopicOrPartition, request))
                return
            }
            let wallTime = driver.loop.wallTime
            guard let quorum = driver.raft.description(wallTime: wallTime) else {
                // A Kafka broker looks for another controller only if the Envelope has the error.
                if context.isForwarded {
                    context.redirect()
                } else {
                    context.respond(errorResponse(.notLeaderOrFollower, request))
                }
                return
            }
            context.respond(response(quorum, version: context.version))
        }
    }

    private static func errorResponse(
        _ error: ErrorCode, _ request: DescribeQuorumRequest
    ) -> DescribeQuorumResponse {
        DescribeQuorumResponse(
            errorMessage: nil,
            topics: request.topics.map { topic in
                DescribeQuorumResponse.TopicData(
                    topicName: topic.topicName,
                    partitions: topic.partitions.map {
                        .init(
                            partitionIndex: $0.partitionIndex, errorCode: error, errorMessage: nil)
                    })
            })
    }

    /// Builds the response from the leader's view of the quorum. Directory IDs and nodes require v2.
    static func response(
        _ quorum: QuorumDescription, version: Int16
    ) -> DescribeQuorumResponse {
        let partition = DescribeQuorumResponse.PartitionData(
            leaderID: quorum.leader.rawValue, leaderEpoch: quorum.term.rawValue,
            highWatermark: quorum.highWatermark.rawValue,
            // A voter has the directory ID of the voter set, which a static quorum lacks.
            currentVoters: zip(quorum.voters, quorum.nodes.voters).map {
                replica($0, in: $1.key.directoryID, version)
            },
            observers: quorum.observers.map { replica($0, in: $0.key.directoryID, version) })
        let topic = DescribeQuorumResponse.TopicData(
            topicName: QuorumProtocol.topic, partitions: [partition])
        var response = DescribeQuorumResponse(topics: [topic])
        guard version >= 2 else { return response }
        response.nodes = quorum.nodes.voters.map { voter in
            DescribeQuorumResponse.Node(
                nodeID: voter.key.id.rawValue,
                listeners: voter.endpoints.map {
                    .init(name: $0.listener, host: $0.address.host, port: $0.address.port)
                })
        }
        return response
    }

    private static func replica(
        _ replica: QuorumDescription.Replica, in directory: DirectoryID, _ version: Int16
    ) -> DescribeQuorumResponse.ReplicaState {
        DescribeQuorumResponse.ReplicaState(
            replicaID: replica.key.id.rawValue,
            replicaDirectoryID: version >= 2 ? directory.uuid : .zero,
            logEndOffset: replica.logEnd.rawValue, lastFetchTimestamp: replica.lastFetch.rawValue,
            lastCaughtUpTimestamp: replica.lastCaughtUp.rawValue)
    }
}

extension RequestScope {
    /// Forwards the client's admin request to the active controller (KIP-590).
    ///
    /// - Parameter frame: The header and the body to send instead of the client's request.
    func forward(as frame: SharedBytes? = nil) {
        let context = context
        let software = connection?.identity.software
        withControlPlane { $0.forwarder.forward(context, as: frame, from: software) }
    }

    /// Runs `body` on the metadata loop. Closes the connection if the shard has no control plane.
    func withControlPlane(_ body: @escaping @Sendable (ControlPlane) -> Void) {
        guard let cluster = shard.controlPlane else { return context.closeConnection() }
        cluster.run(body)
    }
}

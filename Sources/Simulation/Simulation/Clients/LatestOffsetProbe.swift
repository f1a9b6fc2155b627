internal import ClientRuntime
internal import Model
internal import WireMessages

/// A client that sends ListOffsets for the latest offset, as a consumer does to start at the end of a partition. All
/// records below the result must be committed, and every record acknowledged before the request must be below it
/// (KIP-207).
final class LatestOffsetProbe: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    private let host: SimulatedClientHost
    private let checker: InvariantChecker
    private var driver: ClientDriver?

    init(on cluster: SimulatedCluster) {
        host = cluster.makeClient()
        checker = cluster.checker
    }

    /// Requests the partition's latest offset from its leader and checks the result.
    ///
    /// - Parameter acknowledged: The end offset of the records acknowledged so far.
    func sendProbe(_ leadership: ObservedLeadership, acknowledged: Offset) {
        host.run { [self] in
            if driver == nil { driver = ClientDriver(host.configuration, runtime: host.runtime) }
            var partition = ListOffsetsRequest.ListOffsetsPartition()
            partition.partitionIndex = leadership.topicPartition.partition
            partition.timestamp = -1
            var topic = ListOffsetsRequest.ListOffsetsTopic()
            topic.name = leadership.topicPartition.topic
            topic.partitions = [partition]
            var request = ListOffsetsRequest()
            request.replicaID = -1
            request.topics = [topic]
            driver?.call(
                OutgoingRequest(request, versions: 7...7), to: .node(leadership.node)
            ) { [self] result in
                let response: ListOffsetsResponse? = SimulatedAdmin.decodedResponse(result)
                guard let partitionResult = response?.topics.first?.partitions.first,
                    partitionResult.errorCode == .none
                else { return }
                checker.checkLatestOffset(
                    Offset(partitionResult.offset), of: leadership, acknowledged: acknowledged)
            }
        }
    }
}

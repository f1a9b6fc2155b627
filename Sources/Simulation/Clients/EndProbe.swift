internal import Client
internal import Model
internal import WireMessages

/// A client that sends ListOffsets for the latest offset, as a consumer does to start at the end of a partition. All
/// records below the result must be committed, and every record acknowledged before the request must be below it
/// (KIP-207).
final class EndProbe: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    private let host: SimulatedClientHost
    private let checker: Checker
    private var driver: ClientDriver?

    init(on cluster: SimulatedCluster) {
        host = cluster.makeClient()
        checker = cluster.checker
    }

    /// - Parameter acknowledged: The end offset of the records acknowledged so far.
    func ask(_ leadership: EpochProbe.Leadership, acknowledged: Offset) {
        host.run { [self] in
            if driver == nil { driver = ClientDriver(host.configuration, runtime: host.runtime) }
            var partition = ListOffsetsRequest.ListOffsetsPartition()
            partition.partitionIndex = leadership.place.partition
            partition.timestamp = -1
            var topic = ListOffsetsRequest.ListOffsetsTopic()
            topic.name = leadership.place.topic
            topic.partitions = [partition]
            var request = ListOffsetsRequest()
            request.replicaID = -1
            request.topics = [topic]
            driver?.call(
                OutgoingRequest(request, versions: 7...7), to: .node(leadership.node)
            ) { [self] result in
                let answer: ListOffsetsResponse? = SimulatedAdmin.answer(result)
                guard let told = answer?.topics.first?.partitions.first, told.errorCode == .none
                else { return }
                checker.toldEnd(Offset(told.offset), of: leadership, acknowledged: acknowledged)
            }
        }
    }
}

internal import ClientRuntime
internal import InvariantChecking
internal import Model
internal import WireMessages

/// A client that sends ListOffsets for the latest offset, as a consumer does to start at the end of a partition. All
/// records below the result must be committed, and every record acknowledged before the request must be below it
/// (KIP-207).
final class LatestOffsetProbe: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    private let host: SimulatedClientHost
    private let checker: InvariantChecker
    private var admin: LoopAdmin?

    init(on cluster: SimulatedCluster) {
        host = cluster.makeClient()
        checker = cluster.checker
    }

    /// Requests the partition's latest offset from its leader and checks the result.
    ///
    /// - Parameter acknowledged: The end offset of the records acknowledged so far.
    func sendProbe(_ leadership: ObservedLeadership, acknowledged: Offset) {
        host.run { [self] in
            if admin == nil { admin = LoopAdmin(host.configuration, runtime: host.runtime) }
            let partition = leadership.topicPartition
            let request = ListOffsetsRequest(
                replicaID: -1,
                topics: [
                    .init(
                        name: partition.topic,
                        partitions: [.init(partitionIndex: partition.partition, timestamp: -1)])
                ])
            admin?.send(request, to: .node(leadership.node), versions: 7...7) { [self] result in
                let response = result.value?.message
                guard let partitionResult = response?.topics.first?.partitions.first,
                    partitionResult.errorCode == .none
                else { return }
                checker.checkLatestOffset(
                    Offset(partitionResult.offset), of: leadership, acknowledged: acknowledged)
            }
        }
    }
}

internal import ClientRuntime
internal import InvariantChecking
internal import Model
internal import Wire
internal import WireMessages

/// A client that sends requests with wrong leader epochs. The leader must reject each one. Otherwise a stale leader
/// could keep serving clients with stale metadata (KIP-320).
public final class LeaderEpochProbe: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    private let host: SimulatedClientHost
    private let report: (String) -> Void
    private var admin: LoopAdmin?

    /// Creates a leader epoch probe that runs on `host`.
    ///
    /// - Parameter report: Called when the leader serves a request that it should have rejected.
    init(on host: SimulatedClientHost, report: @escaping (String) -> Void) {
        self.host = host
        self.report = report
    }

    /// Sends Fetch and OffsetForLeaderEpoch requests with the previous epoch and with an epoch far in the future.
    func sendProbe(_ leadership: ObservedLeadership) {
        host.run { [self] in
            if admin == nil { admin = LoopAdmin(host.configuration, runtime: host.runtime) }
            let epoch = leadership.epoch.rawValue
            for wrongEpoch in [epoch - 1, epoch + 1_000_000] where wrongEpoch >= 0 {
                fetch(leadership, wrongEpoch)
                requestEpochEndOffset(leadership, wrongEpoch)
            }
        }
    }

    private func fetch(_ leadership: ObservedLeadership, _ wrongEpoch: Int32) {
        let partition = FetchRequest.FetchPartition(
            partition: leadership.topicPartition.partition, currentLeaderEpoch: wrongEpoch,
            fetchOffset: 0, partitionMaxBytes: 1_024)
        let topic = FetchRequest.FetchTopic(
            topic: leadership.topicPartition.topic, partitions: [partition])
        let request = FetchRequest(maxBytes: 1_024, topics: [topic])
        // Version 12 is the last one that identifies topics by name.
        call(request, versions: 12...12, leadership, wrongEpoch) { response in
            response.responses.first?.partitions.first?.errorCode
        }
    }

    private func requestEpochEndOffset(_ leadership: ObservedLeadership, _ wrongEpoch: Int32) {
        let partition = OffsetForLeaderEpochRequest.OffsetForLeaderPartition(
            partition: leadership.topicPartition.partition, currentLeaderEpoch: wrongEpoch,
            leaderEpoch: leadership.epoch.rawValue)
        let topic = OffsetForLeaderEpochRequest.OffsetForLeaderTopic(
            topic: leadership.topicPartition.topic, partitions: [partition])
        let request = OffsetForLeaderEpochRequest(topics: [topic])
        call(request, versions: 4...4, leadership, wrongEpoch) { response in
            response.topics.first?.partitions.first?.errorCode
        }
    }

    private func call<Request: RequestMessage>(
        _ request: Request, versions: ClosedRange<Int16>, _ leadership: ObservedLeadership,
        _ wrongEpoch: Int32, error: @escaping @Sendable (Request.Response) -> ErrorCode?
    ) {
        admin?.send(request, to: .node(leadership.node), versions: versions) { [report] result in
            if case .malformedResponse? = result.error { report("\(result.error ?? .closed)") }
            guard let response = result.value?.message, error(response) == ErrorCode.none else {
                return
            }
            report(
                "\(leadership.topicPartition): node \(leadership.node.rawValue), which led epoch "
                    + "\(leadership.epoch.rawValue), served \(Request.apiKey) of epoch \(wrongEpoch)"
            )
        }
    }
}

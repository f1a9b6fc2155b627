internal import Bytes
internal import ClientRuntime
internal import Compression
internal import Metadata
internal import Model
internal import Ports
internal import Records
internal import WireMessages

/// A client that produces single records with `acks=1` to a given node, whether or not that node is the leader.
final class TargetNodeProducer: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    private let host: SimulatedClientHost
    private var admin: LoopAdmin?

    init(on host: SimulatedClientHost) { self.host = host }

    /// Produces one record with `acks=1` to the given node.
    ///
    /// - Parameter acknowledged: Called with the record's offset if the node acknowledges it.
    func write(
        _ text: String, to key: PartitionKey, on node: BrokerID,
        acknowledged: @escaping (Offset) -> Void
    ) {
        let acknowledged = Callback(invoke: acknowledged)
        host.run { [self] in
            if admin == nil { admin = LoopAdmin(host.configuration, runtime: host.runtime) }
            admin?.send(request(text, to: key), to: .node(node), versions: 13...13) { result in
                let response = result.value?.message
                guard let partition = response?.responses.first?.partitionResponses.first,
                    partition.errorCode == .none
                else { return }
                acknowledged.invoke(Offset(partition.baseOffset))
            }
        }
    }

    /// A wrapper that passes a non-`Sendable` closure to a loop on the same thread.
    private struct Callback: @unchecked Sendable {
        // SAFETY: The whole simulation runs on a single thread.
        let invoke: (Offset) -> Void
    }

    private func request(_ text: String, to key: PartitionKey) -> ProduceRequest {
        var batch = RecordBatchBuilder()
        batch.append(
            timestamp: host.runtime.loop.wallTime, key: nil, value: SharedBytes(utf8: text))
        var data = ProduceRequest.PartitionProduceData(index: key.partition)
        do throws(CompressionError) {
            data.records = try batch.finish()
        } catch {
            preconditionFailure("cannot build an uncompressed batch: \(error)")
        }
        let topic = ProduceRequest.TopicProduceData(
            topicID: key.topicID.uuid, partitionData: [data])
        return ProduceRequest(acks: 1, timeoutMs: 5_000, topicData: [topic])
    }
}

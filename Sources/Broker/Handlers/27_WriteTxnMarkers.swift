internal import Bytes
internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import Records
internal import WireMessages

/// The handler for WriteTxnMarkers (v1 and v2), with which a transaction coordinator writes commit or abort markers to
/// the partitions that this broker leads (KIP-98). A partition succeeds once its marker is below the high watermark.
///
/// - v2: adds the transaction version of each marker (KIP-1228).
enum WriteTxnMarkersHandler {
    static let versions: ClosedRange<Int16> = 1...2

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: WriteTxnMarkersRequest = try scope.request()
        scope.isByNode()
        let exchange = scope.exchange
        write(request, by: scope.shard) { exchange.respond($0) }
    }

    /// Appends the markers to the partitions that this broker leads, with acks=all.
    static func write(
        _ request: WriteTxnMarkersRequest, by shard: Shard,
        _ finish: @escaping (WriteTxnMarkersResponse) -> Void
    ) {
        var parts: [ProducePart] = []
        var refused: [(Int, ProduceOutcome)] = []
        var count = 0
        for marker in request.markers {
            let end = TransactionEnd(marker)
            for topic in marker.topics {
                let id = shard.image.topicID(named: topic.name)
                for partition in topic.partitionIndexes {
                    defer { count += 1 }
                    guard let id, marker.producerID >= 0, marker.producerEpoch >= 0 else {
                        let error: ErrorCode =
                            id == nil ? .unknownTopicOrPartition : .invalidProducerIdMapping
                        refused.append((count, .failure(error)))
                        continue
                    }
                    parts.append(
                        ProducePart(
                            index: count, key: PartitionKey(id, partition), records: .empty,
                            end: end))
                }
            }
        }
        let operation = ProduceOperation(partCount: count) { outcomes in
            finish(response(request, outcomes))
        }
        operation.finished(refused)
        shard.produce(
            parts, .all, version: versions.upperBound,
            deadline: shard.loop.now + shard.brokerSettings.duration("request.timeout.ms"),
            for: operation)
    }

    private static func response(
        _ request: WriteTxnMarkersRequest, _ outcomes: [ProduceOutcome]
    ) -> WriteTxnMarkersResponse {
        var next = outcomes.makeIterator()
        var response = WriteTxnMarkersResponse()
        response.markers = request.markers.map { marker in
            var result = WriteTxnMarkersResponse.WritableTxnMarkerResult()
            result.producerID = marker.producerID
            result.topics = marker.topics.map { topic in
                var answered = WriteTxnMarkersResponse.WritableTxnMarkerTopicResult()
                answered.name = topic.name
                answered.partitions = topic.partitionIndexes.map { partition in
                    var told = WriteTxnMarkersResponse.WritableTxnMarkerPartitionResult()
                    told.partitionIndex = partition
                    told.errorCode = next.next()?.error ?? .unknownServerError
                    return told
                }
                return answered
            }
            return result
        }
        return response
    }
}

extension TransactionEnd {
    fileprivate init(_ wire: WriteTxnMarkersRequest.WritableTxnMarker) {
        producerID = ProducerID(wire.producerID)
        producerEpoch = wire.producerEpoch
        hasOwnEpoch = wire.transactionVersion >= 2
        marker = EndTransactionMarker(
            isCommit: wire.transactionResult, coordinatorEpoch: wire.coordinatorEpoch)
    }
}

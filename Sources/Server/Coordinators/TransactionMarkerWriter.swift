internal import Bytes
internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import Records
package import Replicas
internal import ServerCore
package import WireMessages

/// Appends commit and abort markers to local partitions, for WriteTxnMarkers requests and for local coordinators.
package enum TransactionMarkerWriter {
    package static let versions: ClosedRange<Int16> = 1...2

    /// Appends the markers to the partitions that this broker leads, with acks=all.
    package static func write(
        _ request: WriteTxnMarkersRequest, by appender: RecordAppender,
        _ finish: @escaping (WriteTxnMarkersResponse) -> Void
    ) {
        var parts: [PartitionProduceRequest] = []
        var rejected: [(Int, ProducePartitionResult)] = []
        var count = 0
        for marker in request.markers {
            let end = TransactionMarkerWrite(marker)
            for topic in marker.topics {
                let id = appender.context.image.topicID(named: topic.name)
                for partition in topic.partitionIndexes {
                    defer { count += 1 }
                    guard let id, marker.producerID >= 0, marker.producerEpoch >= 0 else {
                        let error: ErrorCode =
                            id.flatMap {
                                appender.context.image.partition(PartitionKey($0, partition))
                            }
                                == nil ? .unknownTopicOrPartition : .invalidProducerIdMapping
                        rejected.append((count, .failure(error)))
                        continue
                    }
                    parts.append(
                        PartitionProduceRequest(
                            index: count, key: PartitionKey(id, partition), records: .empty,
                            end: end))
                }
            }
        }
        let operation = ProduceOperation(partCount: count) { outcomes in
            finish(response(request, outcomes))
        }
        operation.finished(rejected)
        appender.produce(
            parts, .all, version: versions.upperBound,
            deadline: appender.context.loop.now
                + appender.context.brokerSettings.duration("request.timeout.ms"),
            for: operation)
    }

    private static func response(
        _ request: WriteTxnMarkersRequest, _ outcomes: [ProducePartitionResult]
    ) -> WriteTxnMarkersResponse {
        var next = outcomes.makeIterator()
        let markers = request.markers.map { marker in
            WriteTxnMarkersResponse.WritableTxnMarkerResult(
                producerID: marker.producerID,
                topics: marker.topics.map { topic in
                    .init(
                        name: topic.name,
                        partitions: topic.partitionIndexes.map {
                            .init(
                                partitionIndex: $0,
                                errorCode: next.next()?.error ?? .unknownServerError)
                        })
                })
        }
        return WriteTxnMarkersResponse(markers: markers)
    }
}

extension TransactionMarkerWrite {
    fileprivate init(_ wire: WriteTxnMarkersRequest.WritableTxnMarker) {
        self.init(
            producerID: ProducerID(wire.producerID), producerEpoch: wire.producerEpoch,
            isEpochBumped: wire.transactionVersion >= 2,
            marker: EndTransactionMarker(
                isCommit: wire.transactionResult, coordinatorEpoch: wire.coordinatorEpoch))
    }
}

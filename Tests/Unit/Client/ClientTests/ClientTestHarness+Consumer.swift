import Bytes
import ClientCore
import Model
import Records
import TestSupport
import Testing
import Wire
import WireMessages

extension ClientTestHarness {
    static func batch(
        at offset: Int64, _ values: [String], producer: ProducerID? = nil
    ) -> SharedBytes {
        var options = RecordBatchBuilder.Options()
        if let producer {
            options.producerID = producer
            options.producerEpoch = 0
            options.isTransactional = true
        }
        options.baseOffset = Offset(offset)
        options.partitionLeaderEpoch = 4
        var builder = RecordBatchBuilder(options)
        for value in values {
            builder.append(timestamp: 5, key: nil, value: SharedBytes(utf8: value))
        }
        do { return try builder.finish() } catch { preconditionFailure("cannot encode the batch") }
    }

    mutating func respondToListOffsets(_ offset: Int64) throws {
        let item = pendingRequests.removeFirst()
        let request: ListOffsetsRequest = try item.request()
        var response = ListOffsetsResponse()
        response.topics = request.topics.map { wanted in
            var topic = ListOffsetsResponse.ListOffsetsTopicResponse()
            topic.name = wanted.name
            topic.partitions = wanted.partitions.map { partition in
                var result = ListOffsetsResponse.ListOffsetsPartitionResponse()
                result.partitionIndex = partition.partitionIndex
                result.offset = offset
                return result
            }
            return topic
        }
        respond(to: item, with: response)
        try run()
    }

    mutating func respondToFetch(
        _ batches: [SharedBytes], error: ErrorCode = .none, divergingAt: Int64? = nil,
        aborted: [(producer: Int64, first: Int64)] = [], only: Int32? = nil, session: Int32 = 0,
        preferred: Int32 = -1, throttleTimeMs: Int32 = 0
    ) throws {
        let item = pendingRequests.removeFirst()
        let request: FetchRequest = try item.request()
        var response = FetchResponse()
        response.sessionID = session
        response.throttleTimeMs = throttleTimeMs
        response.responses = request.topics.map { wanted in
            var topic = FetchResponse.FetchableTopicResponse()
            topic.topic = wanted.topic
            topic.topicID = wanted.topicID
            let chosen = wanted.partitions.filter { only == nil || $0.partition == only }
            topic.partitions = chosen.map { partition in
                var result = FetchResponse.PartitionData()
                result.partitionIndex = partition.partition
                result.errorCode = error
                result.highWatermark = 100
                result.preferredReadReplica = preferred
                if let divergingAt {
                    result.divergingEpoch.epoch = 1
                    result.divergingEpoch.endOffset = divergingAt
                }
                result.abortedTransactions = aborted.map { entry in
                    var transaction = FetchResponse.AbortedTransaction()
                    transaction.producerID = entry.producer
                    transaction.firstOffset = entry.first
                    return transaction
                }
                var writer = ByteWriter()
                for batch in batches { writer.bytes(batch) }
                result.records = writer.finish()
                return result
            }
            return topic
        }
        respond(to: item, with: response)
        try run()
    }
}

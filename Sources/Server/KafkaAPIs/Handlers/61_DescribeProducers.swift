internal import Bytes
internal import Controller
internal import LogStorage
internal import Metadata
internal import Model
internal import ProducerState
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Synchronization
internal import WireMessages

/// The handler for DescribeProducers (v0), which returns the producer state of partitions (KIP-664). Followers serve
/// this request as well as leaders.
enum DescribeProducersHandler {
    struct PartitionLookupResult: Sendable {
        let index: Int32
        var error = ErrorCode.none
        var producers: [DescribeProducersResponse.ProducerState] = []
    }

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request = limitingRepeats(in: try scope.request(), scope)
        let shard = scope.shard
        let keys = request.topics.flatMap { topic in
            let id = shard.context.image.topicID(named: topic.name)
            return topic.partitionIndexes.map { index in id.map { PartitionKey($0, index) } }
        }
        let results = Mutex(
            request.topics.flatMap(\.partitionIndexes).map {
                PartitionLookupResult(index: $0, error: .unknownTopicOrPartition)
            })
        let context = scope.context
        PartitionQuery.run(on: shard.replicaManager, keys) { replicaManager, key, position in
            let result = resolve(replicaManager, key)
            results.withLock { $0[position] = result }
        } finish: {
            context.respond(response(request, results.withLock { $0 }))
        }
    }

    /// Returns the request with each partition limited to `RequestEntryLimits.repeatsMax` occurrences.
    private static func limitingRepeats(
        in request: DescribeProducersRequest, _ scope: RequestScope
    ) -> DescribeProducersRequest {
        if request.topics.hasDistinctPartitions(topic: \.name, partitions: \.partitionIndexes) {
            return request
        }
        let entries = request.topics.enumerated().flatMap { position, topic in
            topic.partitionIndexes.map {
                (position: position, name: TopicPartition(topic.name, $0))
            }
        }
        var limited = request
        for position in limited.topics.indices { limited.topics[position].partitionIndexes = [] }
        for entry in scope.droppingExcessDuplicates(entries, by: { Optional($0.name) }) {
            limited.topics[entry.position].partitionIndexes.append(entry.name.partition)
        }
        return limited
    }

    private static func resolve(
        _ replicaManager: ReplicaManager, _ key: PartitionKey
    ) -> PartitionLookupResult {
        var result = PartitionLookupResult(index: key.partition)
        guard let partition = replicaManager.partitions[key] else {
            result.error = replicaManager.missingPartitionResult(of: key).error
            return result
        }
        guard !partition.isOffline else {
            result.error = replicaManager.offlineReplicaError
            return result
        }
        result.producers = (partition.log.producers?.sortedEntries ?? []).map(producerState)
        return result
    }

    private static func producerState(_ entry: ProducerStateEntry)
        -> DescribeProducersResponse.ProducerState
    {
        DescribeProducersResponse.ProducerState(
            producerID: entry.producerID.rawValue, producerEpoch: Int32(entry.epoch),
            lastSequence: entry.lastSequence, lastTimestamp: entry.lastTimestamp.rawValue,
            coordinatorEpoch: entry.coordinatorEpoch,
            currentTxnStartOffset: (entry.transactionFirstOffset ?? .none).rawValue)
    }

    private static func response(
        _ request: DescribeProducersRequest, _ results: [PartitionLookupResult]
    ) -> DescribeProducersResponse {
        var response = DescribeProducersResponse()
        var next = results.makeIterator()
        for topic in request.topics {
            var entry = DescribeProducersResponse.TopicResponse(name: topic.name)
            let hasValidName = TopicNameValidator.validationError(in: topic.name) == nil
            for _ in topic.partitionIndexes {
                guard var result = next.next() else { break }
                if !hasValidName { result.error = .invalidTopicException }
                entry.partitions.append(
                    .init(
                        partitionIndex: result.index, errorCode: result.error,
                        errorMessage: result.error == .none ? nil : result.error.name,
                        activeProducers: result.producers))
            }
            response.topics.append(entry)
        }
        return response
    }
}

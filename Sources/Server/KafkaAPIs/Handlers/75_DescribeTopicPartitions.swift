internal import Bytes
internal import Configuration
internal import Controller
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for DescribeTopicPartitions (v0), which describes topics in name order, paginated by partition
/// (KIP-966).
enum DescribeTopicPartitionsHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeTopicPartitionsRequest = try scope.request()
        guard hasValidCursor(request) else {
            var response = DescribeTopicPartitionsResponse()
            response.topics = request.topics.map {
                .init(errorCode: .invalidRequest, name: $0.name)
            }
            return scope.context.respond(response)
        }
        let shard = scope.shard
        let limit = min(
            max(Int(request.responsePartitionLimit), 1),
            shard.context.brokerSettings.int("max.request.partition.size.limit"))
        let access = scope.access
        var page = Page(
            replicas: ReplicaDescriber(shard.context, listener: scope.context.listener.name),
            access: access, remainingPartitions: limit)
        var denied: [DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic] = []
        let start = request.cursor
        if request.topics.isEmpty {
            shard.context.image.forEachTopic(from: start?.topicName) {
                guard page.response.nextCursor == nil, access.canSee(.topic, $0.name) else {
                    return
                }
                page.add($0, from: start)
            }
        } else {
            for name in Set(request.topics.map(\.name)).sorted() {
                if let start, name < start.topicName { continue }
                if !access.mayDescribe(topic: name) {
                    denied.append(.init(errorCode: .topicAuthorizationFailed, name: name))
                } else if let topic = shard.context.image.topic(named: name) {
                    page.add(topic, from: start)
                } else {
                    page.addMissing(name)
                }
            }
        }
        page.response.topics += denied
        scope.context.respond(page.response)
    }

    /// Returns false if the cursor has a negative partition, or a topic that the request does not select.
    private static func hasValidCursor(_ request: DescribeTopicPartitionsRequest) -> Bool {
        guard let cursor = request.cursor else { return true }
        return cursor.partitionIndex >= 0
            && (request.topics.isEmpty || request.topics.contains { $0.name == cursor.topicName })
    }

    private struct Page {
        var replicas: ReplicaDescriber
        let access: RequestAuthorizer?
        var remainingPartitions: Int
        var response = DescribeTopicPartitionsResponse()

        mutating func addMissing(_ name: Identifier) {
            guard response.nextCursor == nil else { return }
            guard remainingPartitions > 0 else { return setNextCursor(at: name, 0) }
            let isValid = TopicNameValidator.validationError(in: name) == nil
            response.topics.append(
                .init(
                    errorCode: isValid ? .unknownTopicOrPartition : .invalidTopicException,
                    name: name, topicAuthorizedOperations: access.operations(onTopic: name)))
        }

        mutating func add(
            _ topic: TopicImage, from start: DescribeTopicPartitionsRequest.Cursor?
        ) {
            guard response.nextCursor == nil else { return }
            let first = start.map { $0.topicName == topic.name ? $0.partitionIndex : 0 } ?? 0
            guard remainingPartitions > 0 else {
                setNextCursor(at: topic.name, first)
                return
            }
            let limit = remainingPartitions
            var entry = DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic(
                name: topic.name, topicID: topic.id.uuid,
                isInternal: InternalTopics.contains(topic.name),
                topicAuthorizedOperations: access.operations(onTopic: topic.name))
            entry.partitions.reserveCapacity(min(topic.partitionCount, limit))
            topic.forEachPartition { number, partition in
                guard number >= first, response.nextCursor == nil else { return }
                guard remainingPartitions > 0 else {
                    setNextCursor(at: topic.name, number)
                    return
                }
                remainingPartitions -= 1
                entry.partitions.append(self.partition(number, partition))
            }
            response.topics.append(entry)
            // Kafka computes the end of the page in 32 bits, and returns it as the next cursor after an overflow.
            let end = first.addingReportingOverflow(Int32(clamping: limit))
            if end.overflow { setNextCursor(at: topic.name, end.partialValue) }
        }

        private mutating func setNextCursor(at topic: Identifier, _ partition: Int32) {
            response.nextCursor = DescribeTopicPartitionsResponse.Cursor(
                topicName: topic, partitionIndex: partition)
        }

        private mutating func partition(
            _ number: Int32, _ partition: PartitionImage
        ) -> DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponsePartition {
            var entry =
                DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponsePartition()
            entry.partitionIndex = number
            entry.leaderID = partition.leader?.rawValue ?? -1
            entry.leaderEpoch = partition.leaderEpoch.rawValue
            entry.replicaNodes = replicas.ids(of: partition.replicas)
            entry.isrNodes = replicas.ids(of: partition.isr)
            entry.eligibleLeaderReplicas = replicas.ids(of: partition.eligibleLeaderReplicas)
            entry.lastKnownElr = replicas.ids(of: partition.lastKnownELR)
            entry.offlineReplicas = replicas.offlineReplicas(of: partition)
            let isReachable = partition.leader.map { replicas.hasListener($0) }
            if isReachable == nil {
                entry.errorCode = .leaderNotAvailable
            } else if isReachable == false {
                entry.errorCode = .listenerNotFound
            }
            return entry
        }
    }
}

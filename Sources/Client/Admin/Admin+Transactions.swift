public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Lists the transactional IDs of all coordinators in ascending order (KIP-664). Optional filters select by
    /// producer ID, by transactions that have run longer than `duration` (KIP-994), and by an RE2 `pattern` (KIP-1152).
    public func listTransactions(
        producers: [ProducerID] = [], longerThan duration: Duration? = nil,
        matching pattern: String? = nil
    ) async throws(ClientError) -> [TransactionListing] {
        var found: [TransactionListing] = []
        let lowest: Int16 = pattern != nil ? 2 : duration != nil ? 1 : 0
        for node in try await describeCluster().nodes where !node.isFenced {
            found += try await retrying("listing transactions") {
                left throws(ClientError) -> [TransactionListing] in
                var request = ListTransactionsRequest()
                request.producerIDFilters = producers.map(\.rawValue)
                request.durationFilter = duration?.inMilliseconds ?? -1
                request.transactionalIDPattern = pattern
                let answer = try await ask(
                    request, of: .node(node.id), versions: lowest...2,
                    within: left
                ).message
                try answer.errorCode.check()
                return answer.transactionStates.map {
                    TransactionListing(
                        id: $0.transactionalID, coordinator: node.id,
                        producerID: ProducerID($0.producerID), state: $0.transactionState)
                }
            }
        }
        return found.sorted { $0.id < $1.id }
    }

    /// Describes the state of a transactional ID.
    ///
    /// - Throws: `refused(transactionalIdNotFound)` if the ID does not exist.
    public func describeTransaction(
        _ id: Identifier
    ) async throws(ClientError) -> TransactionDescription {
        try await atCoordinator(of: id, kind: .transaction, "describing transaction \(id)") {
            node, left throws(ClientError) -> TransactionDescription in
            var request = DescribeTransactionsRequest()
            request.transactionalIDs = [id]
            let answer = try await ask(request, of: .node(node.id), within: left).message
            guard let told = answer.transactionStates.first else {
                throw .refused(.unknownServerError, message: "The response contains no transaction.")
            }
            try told.errorCode.check()
            return TransactionDescription(
                id: id, coordinator: node.id, producerID: ProducerID(told.producerID),
                producerEpoch: told.producerEpoch, state: told.transactionState,
                timeout: .milliseconds(told.transactionTimeoutMs),
                startedAt: told.transactionStartTimeMs < 0
                    ? nil : Timestamp(told.transactionStartTimeMs),
                partitions: told.topics.flatMap { topic in
                    topic.partitions.map { TopicPartition(topic.topic, $0) }
                }.sorted())
        }
    }

    /// Terminates the transaction of a transactional ID by fencing its producer.
    ///
    /// - Throws: `refused(transactionalIdNotFound)` if the ID does not exist.
    public func forceTerminateTransaction(of id: Identifier) async throws(ClientError) {
        // Describe the ID first, because InitProducerId would create it if it did not exist.
        let timeout = try await describeTransaction(id).timeout
        _ = try await beginProducer(of: id, timeout: timeout)
    }

    /// Sends InitProducerId for a transactional ID and returns the new producer ID and epoch. The coordinator fences
    /// the previous producer and aborts its open transaction.
    public func beginProducer(
        of id: Identifier, timeout: Duration
    ) async throws(ClientError) -> (id: ProducerID, epoch: Int16) {
        var request = InitProducerIdRequest()
        request.transactionalID = id
        request.transactionTimeoutMs = Int32(clamping: timeout.inMilliseconds)
        let asked = request
        return try await atCoordinator(of: id, kind: .transaction, "initializing producer \(id)") {
            node, left throws(ClientError) -> (id: ProducerID, epoch: Int16) in
            let answer = try await ask(asked, of: .node(node.id), within: left).message
            try answer.errorCode.check()
            return (ProducerID(answer.producerID), answer.producerEpoch)
        }
    }

    /// Commits a producer's transaction and returns the producer ID and epoch for its next transaction (KIP-890).
    public func commitTransaction(
        of id: Identifier, by producer: (id: ProducerID, epoch: Int16)
    ) async throws(ClientError) -> (id: ProducerID, epoch: Int16) {
        var request = EndTxnRequest()
        request.transactionalID = id
        request.producerID = producer.id.rawValue
        request.producerEpoch = producer.epoch
        request.committed = true
        let asked = request
        return try await atCoordinator(of: id, kind: .transaction, "committing transaction \(id)") {
            node, left throws(ClientError) -> (id: ProducerID, epoch: Int16) in
            let answer = try await ask(
                asked, of: .node(node.id), versions: 5...5, within: left
            ).message
            try answer.errorCode.check()
            return (ProducerID(answer.producerID), answer.producerEpoch)
        }
    }

    /// Returns a partition's producer states in order of producer ID. Queries `replica`, or the leader if nil.
    public func describeProducers(
        of partition: TopicPartition, at replica: BrokerID? = nil
    ) async throws(ClientError) -> [ProducerDescription] {
        guard let replica else {
            let found = try await atLeaders(of: [partition]) { node, _ in
                do throws(ClientError) {
                    return [partition: .success(try await producers(of: partition, at: node))]
                } catch {
                    return [partition: .failure(error)]
                }
            }
            let answer = found[partition] ?? .failure(.refused(.leaderNotAvailable, message: nil))
            return try answer.get()
        }
        return try await producers(of: partition, at: replica)
    }

    private func producers(
        of partition: TopicPartition, at node: BrokerID
    ) async throws(ClientError) -> [ProducerDescription] {
        var topic = DescribeProducersRequest.TopicRequest()
        topic.name = partition.topic
        topic.partitionIndexes = [partition.partition]
        var request = DescribeProducersRequest()
        request.topics = [topic]
        let answer = try await ask(
            request, of: .node(node), within: configuration.operationTimeout
        ).message
        guard let told = answer.topics.first?.partitions.first else {
            throw .refused(.unknownServerError, message: "The response contains no partition.")
        }
        try told.errorCode.check(told.errorMessage)
        return told.activeProducers.map { producer in
            ProducerDescription(
                id: ProducerID(producer.producerID),
                epoch: Int16(truncatingIfNeeded: producer.producerEpoch),
                coordinatorEpoch: producer.coordinatorEpoch, lastSequence: producer.lastSequence,
                lastTimestamp: Timestamp(producer.lastTimestamp),
                transactionStart: producer.currentTxnStartOffset < 0
                    ? nil : Offset(producer.currentTxnStartOffset))
        }
    }

    /// Aborts a hanging transaction by writing an abort marker directly to one partition, bypassing the coordinator.
    public func abortTransaction(
        in partition: TopicPartition, producer: ProducerID, epoch: Int16, coordinatorEpoch: Int32
    ) async throws(ClientError) {
        var topic = WriteTxnMarkersRequest.WritableTxnMarkerTopic()
        topic.name = partition.topic
        topic.partitionIndexes = [partition.partition]
        var marker = WriteTxnMarkersRequest.WritableTxnMarker()
        marker.producerID = producer.rawValue
        marker.producerEpoch = epoch
        marker.coordinatorEpoch = coordinatorEpoch
        marker.topics = [topic]
        var request = WriteTxnMarkersRequest()
        request.markers = [marker]
        let asked = request
        let found = try await atLeaders(of: [partition]) { node, _ in
            do throws(ClientError) {
                let answer = try await ask(
                    asked, of: .node(node), within: configuration.operationTimeout
                ).message
                let told = answer.markers.first?.topics.first?.partitions.first
                try (told?.errorCode ?? .unknownServerError).check()
                return [partition: .success(true)]
            } catch {
                return [partition: .failure(error)]
            }
        }
        _ = try (found[partition] ?? .failure(.refused(.leaderNotAvailable, message: nil))).get()
    }
}

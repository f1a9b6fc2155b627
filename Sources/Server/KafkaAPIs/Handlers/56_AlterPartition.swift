internal import Controller
internal import Coordinators
internal import KRaftServer
internal import Metadata
internal import Model
internal import WireMessages

/// The handler for AlterPartition (v2 and v3), with which a partition leader changes the ISR. It runs on the active
/// controller.
///
/// - v3: adds the broker epoch of each ISR member (KIP-903).
enum AlterPartitionHandler {
    static func handle(
        _ request: AlterPartitionRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (AlterPartitionResponse) -> Void
    ) {
        let alterations = request.topics.flatMap { topic in
            topic.partitions.map { alteration($0, TopicID(topic.topicID), version) }
        }
        driver.execute { controller, _ throws(ControllerError) in
            try controller.alterPartitions(
                alterations, by: BrokerID(request.brokerID), epoch: BrokerEpoch(request.brokerEpoch)
            )
        } completion: { outcome in
            var response = AlterPartitionResponse()
            switch outcome {
            case .success(let results): response.topics = topics(results)
            case .failure(let error): response.errorCode = error.code
            }
            completion(response)
        }
    }

    private static func alteration(
        _ partition: AlterPartitionRequest.PartitionData, _ topic: TopicID, _ version: Int16
    ) -> ISRChangeRequest {
        let isr: [(broker: BrokerID, epoch: BrokerEpoch)]
        if version >= 3 {
            isr = partition.newISRWithEpochs.map {
                (broker: BrokerID($0.brokerID), epoch: BrokerEpoch($0.brokerEpoch))
            }
        } else {
            isr = partition.newISR.map { (broker: BrokerID($0), epoch: .none) }
        }
        return ISRChangeRequest(
            key: PartitionKey(topic, partition.partitionIndex),
            leaderEpoch: LeaderEpoch(partition.leaderEpoch),
            partitionEpoch: PartitionEpoch(partition.partitionEpoch), isr: isr,
            recoveryState: partition.leaderRecoveryState)
    }

    /// Groups the results by topic. They are in request order, so the results of one topic are adjacent.
    private static func topics(
        _ results: [ISRChangeResult]
    ) -> [AlterPartitionResponse.TopicData] {
        results.chunked { $0.key.topicID == $1.key.topicID }.map { chunk in
            .init(
                topicID: chunk[chunk.startIndex].key.topicID.uuid, partitions: chunk.map(makeEntry))
        }
    }

    private static func makeEntry(
        _ result: ISRChangeResult
    ) -> AlterPartitionResponse.PartitionData {
        var entry = AlterPartitionResponse.PartitionData(partitionIndex: result.key.partition)
        switch result.outcome {
        case .success(let partition):
            entry.leaderID = partition.leader?.rawValue ?? -1
            entry.leaderEpoch = partition.leaderEpoch.rawValue
            entry.isr = partition.isr.numbers
            entry.leaderRecoveryState = partition.recoveryState.rawValue
            entry.partitionEpoch = partition.partitionEpoch.rawValue
        case .failure(let error): entry.errorCode = error.code
        }
        return entry
    }
}

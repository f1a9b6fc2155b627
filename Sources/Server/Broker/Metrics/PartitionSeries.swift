internal import Metadata
internal import Model
internal import Telemetry

/// The builder of the series about single topics and partitions.
///
/// Every replica exports Kafka's own series. Dashboards expect each series of kafka_exporter once per cluster, so a
/// partition's leader exports them. The unfenced broker with the lowest ID exports those that have no leader: the
/// numbers of brokers and partitions, and the state of offline partitions.
struct PartitionSeries {
    private let nodeID: BrokerID
    private let image: MetadataImage
    private let replicas: [PartitionKey: ReplicaSnapshot]
    private let hasCurrentMetadata: Bool
    private let reportsCluster: Bool

    /// - Parameter hasCurrentMetadata: False if another broker may have taken over this broker's partitions. The series
    ///   of kafka_exporter are then omitted.
    init(
        nodeID: BrokerID, image: MetadataImage, replicas: [PartitionKey: ReplicaSnapshot],
        hasCurrentMetadata: Bool
    ) {
        self.nodeID = nodeID
        self.image = image
        self.replicas = replicas
        self.hasCurrentMetadata = hasCurrentMetadata
        reportsCluster =
            hasCurrentMetadata
            && image.allBrokers.first { !$0.isFenced && $0.isMartlet }?.id == nodeID
    }

    /// Returns the series of as many topics as `limit` allows, in name order. A topic is never exported in part.
    func samples(limit: Int, listener: String) -> [MetricSample] {
        var samples: [MetricSample] = []
        if let endpoint = image.broker(nodeID)?.endpoint(of: listener) {
            let labels = ["\(nodeID.rawValue)", "\(endpoint.host):\(endpoint.port)"]
            samples.append(MetricSample(MetricCatalog.brokerInfo, labels, 1))
        }
        if reportsCluster {
            let count = image.allBrokers.count { !$0.isFenced }
            samples.append(MetricSample(MetricCatalog.brokerCount, [], Int64(count)))
        }
        guard limit > 0 else { return samples }
        var budget = SeriesBudget(SeriesLimits.partitionsName, limit: limit)
        for (_, id) in image.topicIDs {
            guard let topic = image.topic(id) else { continue }
            var count = reportsCluster ? 1 : 0
            forEachSeries(of: topic) { _, values in count += values.count }
            guard budget.admit(count) else { continue }
            if reportsCluster {
                samples.append(
                    MetricSample(
                        MetricCatalog.topicPartitionCount, [topic.name.text],
                        Int64(topic.partitionCount)))
            }
            forEachSeries(of: topic) { number, values in
                let labels = [topic.name.text, "\(number)"]
                for (metric, value) in values {
                    samples.append(MetricSample(metric, labels, value))
                }
            }
        }
        return samples + [budget.droppedSample]
    }

    private typealias Values = [(MetricDefinition, Int64)]

    private func forEachSeries(of topic: TopicImage, _ body: (Int32, Values) -> Void) {
        topic.forEachPartition { number, partition in
            let replica = replicas[PartitionKey(topic.id, number)]
            if let replica { body(number, Self.replicaValues(replica, partition)) }
            let isReporter = partition.leader.map { $0 == nodeID } ?? reportsCluster
            if isReporter, hasCurrentMetadata {
                body(number, Self.exporterValues(partition, replica))
            }
        }
    }

    private static func replicaValues(
        _ replica: ReplicaSnapshot, _ partition: PartitionImage
    ) -> Values {
        // Replicas that a reassignment is adding do not count towards the replication factor.
        let factor = partition.replicas.count - partition.addingReplicas.count
        func leaderValue(_ value: (ReplicaSnapshot.Leader) -> Int) -> Int64 {
            Int64(replica.leader.map(value) ?? 0)
        }
        func flag(_ condition: (ReplicaSnapshot.Leader) -> Bool) -> Int64 {
            replica.leader.map(condition) == true ? 1 : 0
        }
        return [
            (MetricCatalog.logStartOffset, replica.logStartOffset.rawValue),
            (MetricCatalog.logEndOffset, replica.logEndOffset.rawValue),
            (MetricCatalog.partitionReplicas, leaderValue { _ in factor }),
            (MetricCatalog.partitionInSyncReplicas, leaderValue(\.inSyncCount)),
            (MetricCatalog.partitionUnderReplicated, flag { $0.inSyncCount < factor }),
            (MetricCatalog.partitionUnderMinISR, flag { $0.inSyncCount < $0.minInSyncCount }),
            (MetricCatalog.partitionAtMinISR, flag { $0.inSyncCount == $0.minInSyncCount }),
        ]
    }

    private static func exporterValues(
        _ partition: PartitionImage, _ replica: ReplicaSnapshot?
    ) -> Values {
        let isPreferred = partition.leader == partition.preferredLeader
        let isUnderReplicated = partition.isr.count < partition.replicas.count
        var values: Values = [
            (MetricCatalog.topicLeader, Int64(partition.leader?.rawValue ?? -1)),
            (MetricCatalog.topicReplicas, Int64(partition.replicas.count)),
            (MetricCatalog.topicInSyncReplicas, Int64(partition.isr.count)),
            (MetricCatalog.topicLeaderIsPreferred, isPreferred ? 1 : 0),
            (MetricCatalog.topicUnderReplicated, isUnderReplicated ? 1 : 0),
        ]
        if let replica, let leader = replica.leader {
            values.append((MetricCatalog.topicCurrentOffset, leader.highWatermark.rawValue))
            values.append((MetricCatalog.topicOldestOffset, replica.logStartOffset.rawValue))
        }
        return values
    }
}

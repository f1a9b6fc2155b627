package import ClientRuntime
package import Health
package import Model
internal import PrivateMessages
internal import TextFormats

/// One broker's report of the tiered partitions that it leads.
package struct BrokerTieredPartitions: Sendable {
    package let broker: BrokerID
    /// The status of the broker's tiered partitions, or the error of the query. A broker that runs Apache Kafka reports
    /// no partitions.
    package let result: Result<[TieredPartitionStatus], ClientError>

    /// Queries the brokers concurrently, and returns their reports in the order of their IDs.
    ///
    /// - Parameter topics: The topics to report, or an empty array for all topics.
    package static func fetch(
        _ topics: [Identifier], from brokers: some Sequence<BrokerID>, using admin: Admin
    ) async -> [BrokerTieredPartitions] {
        let request = DescribeRemoteLogsRequest(topics: topics)
        return await concurrently(Set(brokers).subtracting([.none]).sorted()) {
            broker throws(ClientError) -> [TieredPartitionStatus] in
            // Repeat the query while a partition is loading. A new leader starts to load the remote log metadata only
            // when it receives the first request.
            let response = try await admin.query(request, on: broker) {
                !statuses(in: $0).contains(where: \.isLoading)
            }
            return response.map(statuses) ?? []
        }.map { BrokerTieredPartitions(broker: $0, result: $1) }
    }

    private static func statuses(in response: DescribeRemoteLogsResponse) -> [TieredPartitionStatus]
    {
        (JSONValue(bytes: response.statuses)?.array ?? []).compactMap { TieredPartitionStatus($0) }
    }
}

extension [BrokerTieredPartitions] {
    /// The status of each partition whose leader has responded.
    package var byPartition: [TopicPartition: TieredPartitionStatus] {
        Dictionary(flatMap { $0.result.value ?? [] }.map { ($0.partition, $0) }) {
            $1.describesRemoteLog ? $1 : $0
        }
    }

    /// The brokers whose queries failed, except for the brokers that denied the user access.
    package var failedQueries: [(broker: BrokerID, error: ClientError)] {
        compactMap { report in
            switch report.result {
            case .success, .failure(.rejected(.clusterAuthorizationFailed, _)): nil
            case .failure(let error): (report.broker, error)
            }
        }
    }
}

extension Admin {
    /// Returns true if the cluster has the topic `__remote_log_metadata`. In such a cluster, any topic may have records
    /// in remote storage, even a topic whose configs no longer contain `remote.storage.enable`
    /// (docs/design/tiered-storage.md).
    package func hasRemoteLogMetadataTopic() async throws(ClientError) -> Bool {
        try await describeTopics([.remoteLogMetadataTopic]).contains { $0.1.value != nil }
    }
}

extension [ConfigEntry] {
    /// Whether these topic configs enable tiered storage.
    package var enablesTieredStorage: Bool {
        contains { $0.name == "remote.storage.enable" && $0.value?.lowercased() == "true" }
    }
}

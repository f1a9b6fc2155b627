package import ClientRuntime
package import Model
package import TextFormats

/// The sizes, the upload lag and the errors of a tiered partition, as its leader reports them. Sizes are in bytes.
package struct TieredPartitionStatus: Hashable, Sendable {
    package enum Operation: String, CaseIterable, Sendable {
        case upload, read, delete
        /// The check of an elected leader's log against the remote segments.
        case lead
        /// The restoration of lost producer snapshots from a remote segment.
        case restore
        /// A pseudo-operation that fails if the broker has no tiered storage configured. Followers also report this
        /// failure.
        case configure
        /// The restart of a follower's log at the end of a remote segment. Only followers report this failure.
        case follow
        /// A pseudo-operation that fails if a replica has remote records, but its topic does not enable tiered storage.
        case enable
    }

    /// The latest failure of an operation that has not succeeded since.
    package struct Failure: Hashable, Sendable {
        package let operation: Operation
        /// The kind of failure, such as `access-denied`. `docs/json-output.md` lists the values.
        package let cause: String
        package let message: String
        package let age: Duration
    }

    package let partition: TopicPartition
    /// False until the leader has read `__remote_log_metadata`. Until then, the remote size and the upload lag are
    /// unknown.
    package let isMetadataLoaded: Bool
    package let localSize: Int64
    package let remoteSize: Int64
    package let remoteSegments: Int64
    /// The size and the number of the sealed segments that are not uploaded yet.
    package let uploadLagBytes: Int64
    package let uploadLagSegments: Int64
    package let failures: [Failure]

    /// Parses one element of a broker's response. Returns nil if the element names no partition.
    init?(_ json: JSONValue) {
        guard let topic = json["topic"]?.string,
            let index = json["partition"]?.number?.int64.flatMap({ Int32(exactly: $0) })
        else { return nil }
        func number(_ name: String) -> Int64 { json[name]?.number?.int64 ?? 0 }
        partition = TopicPartition(Identifier(topic), index)
        isMetadataLoaded = json["isMetadataLoaded"]?.bool ?? false
        (localSize, remoteSize) = (number("localSize"), number("remoteSize"))
        remoteSegments = number("remoteSegments")
        (uploadLagBytes, uploadLagSegments) = (
            number("uploadLagBytes"), number("uploadLagSegments")
        )
        failures = (json["errors"]?.array ?? []).compactMap { error in
            Operation(rawValue: error["operation"]?.string ?? "").map {
                Failure(
                    operation: $0, cause: error["cause"]?.string ?? "",
                    message: error["message"]?.string ?? "",
                    age: .milliseconds(error["ageMs"]?.number?.int64 ?? 0))
            }
        }
    }

    /// True if the leader is loading the metadata of the remote segments, and no attempt has failed yet.
    var isLoading: Bool { !isMetadataLoaded && failures.isEmpty }

    /// False if a follower, or a broker without tiered storage, has reported only a failure.
    var describesRemoteLog: Bool {
        !failures.contains { [.configure, .follow, .enable].contains($0.operation) }
    }

    /// True if the partition has remote records, but its topic does not enable tiered storage.
    package var lacksTopicConfig: Bool { failures.contains { $0.operation == .enable } }

    /// The sizes and the upload lag as part of a sentence.
    var summary: String {
        guard isMetadataLoaded else { return "\(localSize) bytes local, remote size unknown" }
        return "\(localSize) bytes local, \(remoteSize) bytes remote, "
            + "\(uploadLagBytes) bytes waiting for upload"
    }
}

extension TieredPartitionStatus: JSONConvertible {
    package var jsonValue: JSONValue {
        func ifKnown(_ value: Int64) -> Int64? { isMetadataLoaded ? value : nil }
        let errors = failures.map { failure -> JSONValue in
            [
                "operation": failure.operation.rawValue, "cause": failure.cause,
                "message": failure.message, "ageMs": failure.age.inMilliseconds,
            ]
        }
        return [
            "localSize": localSize, "remoteSize": ifKnown(remoteSize),
            "remoteSegments": ifKnown(remoteSegments), "uploadLagBytes": ifKnown(uploadLagBytes),
            "uploadLagSegments": ifKnown(uploadLagSegments), "errors": errors,
        ]
    }
}

/// One broker's report of the tiered partitions that it leads.
package struct BrokerTieredPartitions: Sendable {
    package let broker: BrokerID
    /// The partitions. A broker that runs Apache Kafka reports no partitions.
    package let result: Result<[TieredPartitionStatus], ClientError>

    /// Queries the brokers concurrently, and returns their reports in the order of their IDs.
    ///
    /// - Parameter topics: The topics to report, or an empty array for all topics.
    package static func fetch(
        _ topics: [Identifier], from brokers: some Sequence<BrokerID>, using admin: Admin
    ) async -> [BrokerTieredPartitions] {
        let query = TieredStorageQuery.partitions(of: topics)
        return await concurrently(Set(brokers).subtracting([.none]).sorted()) {
            broker throws(ClientError) -> [TieredPartitionStatus] in
            // A new leader starts to load its metadata when it receives the first request.
            let elements = try await query.send(to: .node(broker), using: admin) { elements in
                !elements.contains { TieredPartitionStatus($0)?.isLoading == true }
            }
            return elements.compactMap { TieredPartitionStatus($0) }
        }.map { BrokerTieredPartitions(broker: $0, result: $1) }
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
    /// Returns true if the cluster has the topic `__remote_log_metadata`. In such a cluster, a topic that has lost its
    /// configs can have remote records although the topic does not enable tiered storage (decision 0298).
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

internal import Bytes
package import ClientRuntime
package import Health
package import Model
internal import Platform
internal import PrivateMessages
internal import TextFormats
internal import Wire

extension Admin {
    /// Requests the health data that a broker reports about itself. For a broker that runs Apache Kafka, the result
    /// contains only the log directories.
    ///
    /// - Parameter start: The time from which link probes count, or nil to request no link probes.
    package func observeNode(_ id: BrokerID, probingLinksSince start: Instant? = nil)
        async throws(ClientError) -> NodeHealthData
    {
        let request = DescribeNodeHealthRequest(linkProbeAgeMaxMs: Self.probeAgeMax(since: start))
        func healthData(in response: DescribeNodeHealthResponse) -> NodeHealthData? {
            NodeHealthData(JSONValue(bytes: response.healthData) ?? .null)
        }
        // A new leader of a tiered partition starts to load the remote log metadata when it receives the first request,
        // so repeat the query until the metadata is loaded.
        let response = try await query(request, on: id) {
            healthData(in: $0)?.tieredPartitions.contains(where: \.isLoading) != true
        }
        guard let response else { return try await observeKafkaBroker(id) }
        guard let node = healthData(in: response), node.id == id else {
            throw .rejected(
                .unknownServerError,
                message:
                    "The response does not contain valid health data of broker \(id.rawValue).")
        }
        return node
    }

    /// Requests the health data of dedicated controllers through `broker`, which relays the request. Returns nil if the
    /// broker runs Apache Kafka.
    ///
    /// - Parameter ids: The controllers, or an empty array for every dedicated controller that the broker knows.
    func observeControllers(
        _ ids: [BrokerID], through broker: BrokerID, probingLinksSince start: Instant
    ) async throws(ClientError) -> [BrokerID: NodeResponse]? {
        let request = DescribeControllerHealthRequest(
            controllerIDs: ids.map(\.rawValue), linkProbeAgeMaxMs: Self.probeAgeMax(since: start))
        let response = try await query(request, on: broker) { _ in true }
        return response.map { NodeResponse.relayed(in: JSONValue(bytes: $0.responses) ?? .null) }
    }

    /// Returns the value of the request field `LinkProbeAgeMaxMs`.
    private static func probeAgeMax(since start: Instant?) -> Int32 {
        start.map { Int32(clamping: (SystemClock.monotonic() - $0).inMilliseconds) } ?? -1
    }

    private func observeKafkaBroker(_ id: BrokerID) async throws(ClientError) -> NodeHealthData {
        var node = NodeHealthData(id: id, now: await wallTime())
        node.isKafka = true
        node.directories = try await describeLogDirectories(of: id, topics: []).map { directory in
            var observed = DirectoryHealthData(
                path: directory.path, state: directory.error == .none ? .online : .offline)
            if let total = directory.totalBytes, let free = directory.usableBytes {
                observed.bytes = Capacity(total: total, free: free)
            }
            return observed
        }
        // A DescribeLogDirs response with all replicas is large, so request it only if a health check needs the log
        // sizes.
        guard node.directories.contains(where: \.needsLogSize) else { return node }
        for replica in try await describeLogDirectories(of: id).flatMap(\.replicas) {
            let (sum, overflow) = node.logBytes.addingReportingOverflow(max(0, replica.size))
            node.logBytes = overflow ? .max : sum
        }
        return node
    }
}

internal import Bytes
internal import ClientRuntime
internal import Configuration
internal import Diagnostics
internal import Health
internal import Metadata
internal import Model
internal import RegistryServer
internal import ToolKit
internal import Wire
internal import WireMessages

/// Queries how far each running broker has applied the metadata log. The probe runs before a lost controller quorum is
/// recovered.
///
/// The probe works without a controller, because it sends DescribeCluster requests, which a broker serves from its
/// local metadata.
struct BrokerMetadataProbe {
    /// The time for which the probe waits for the response of a broker.
    private static let timeout = Duration.seconds(3)
    /// The maximum number of addresses that are probed concurrently.
    private static let concurrentAddressesMax = 128

    /// An address to probe, with the security settings for that address.
    private struct Target: Sendable {
        /// The broker that is expected at the address, or nil for a bootstrap server.
        let broker: BrokerID?
        let client: ClientConfiguration
    }

    let host: ToolContext
    let node: NodeConfiguration
    let clusterID: String
    /// The settings of `--command-config` and `--bootstrap-server`, or nil if neither flag was given.
    let commandClient: ClientConfiguration?

    /// Queries how much metadata each broker has applied. Contacts the registered brokers, the bootstrap servers, and
    /// then any further brokers that the responses list.
    func positions(
        of registered: [BrokerRegistration], bootstrapServers: [ServerAddress]
    ) async throws(ToolFailure) -> BrokerMetadataPositions {
        var positions = BrokerMetadataPositions()
        var targets: [Target] = []
        for broker in registered {
            positions.recordFailure(
                of: broker.id, cause: "its listeners need security settings; add --command-config")
            for endpoint in broker.endpoints {
                guard let client = try client(for: endpoint) else { continue }
                targets.append(Target(broker: broker.id, client: client))
            }
        }
        if let commandClient {
            targets += bootstrapServers.map { Self.target(nil, at: $0, using: commandClient) }
        }
        let runtime = try host.runtime()
        let named = await probe(targets, runtime, into: &positions)
        _ = await probe(named, runtime, into: &positions)
        return positions
    }

    /// Returns the client settings for a broker's listener, or nil if this command has no suitable security settings.
    private func client(for endpoint: Endpoint) throws(ToolFailure) -> ClientConfiguration? {
        let address = ServerAddress(host: endpoint.host, port: endpoint.port)
        let security = endpoint.securityProtocol
        if let commandClient, (commandClient.tls != nil) == security.isEncrypted,
            (commandClient.credentials != nil) == security.usesSASL
        {
            return Self.target(nil, at: address, using: commandClient).client
        }
        var client = ClientConfiguration(bootstrapServers: [address])
        guard security != .plaintext else { return client }
        guard node.securityProtocols[endpoint.listener] == security else { return nil }
        client.tls = node.probeTLS(of: endpoint.listener)
        do {
            client.credentials = try ClientConfiguration.credentials(
                of: node, on: endpoint.listener)
        } catch {
            throw .failed(
                "The credentials for the listener \(endpoint.listener) are invalid: \(error) Nothing was changed."
            )
        }
        return client
    }

    private static func target(
        _ broker: BrokerID?, at address: ServerAddress, using client: ClientConfiguration
    ) -> Target {
        var client = client
        client.bootstrapServers = [address]
        return Target(broker: broker, client: client)
    }

    /// Queries the brokers in `targets`, and stores their metadata offsets in `positions`. The responses list further
    /// brokers. Returns the listed brokers whose addresses have not been queried yet.
    private func probe(
        _ targets: [Target], _ runtime: ClientRuntime, into positions: inout BrokerMetadataPositions
    ) async -> [Target] {
        var seen = Set(targets.flatMap(\.client.bootstrapServers))
        var named: [Target] = []
        for start in stride(from: 0, to: targets.count, by: Self.concurrentAddressesMax) {
            let group = Array(targets[start...].prefix(Self.concurrentAddressesMax))
            let results = await concurrently(group) { target throws(ClientError) in
                try await Self.describeCluster(at: target.client, runtime)
            }
            for (target, result) in results {
                var cause: String?
                switch result {
                case .failure(let error): cause = error.description
                case .success(let response) where response.clusterID != clusterID:
                    cause = "its address leads to cluster \(response.clusterID)"
                case .success(let response):
                    if !positions.record(response) { cause = "it does not report its metadata" }
                    for broker in response.brokers {
                        let address = ServerAddress(
                            host: broker.host, port: UInt16(clamping: broker.port))
                        guard BrokerID(broker.brokerID) != node.nodeID,
                            seen.insert(address).inserted
                        else { continue }
                        named.append(
                            Self.target(
                                BrokerID(broker.brokerID), at: address, using: target.client)
                        )
                    }
                }
                if let broker = target.broker {
                    positions.recordFailure(of: broker, cause: cause ?? "another broker responded")
                } else if let cause, let address = target.client.bootstrapServers.first {
                    host.output.error("Warning: The broker at \(address) was not checked: \(cause)")
                }
            }
        }
        return named
    }

    private static func describeCluster(
        at client: ClientConfiguration, _ runtime: ClientRuntime
    ) async throws(ClientError) -> DescribeClusterResponse {
        try await withTemporaryAdmin(client, runtime, timeout: timeout) {
            admin throws(ClientError) -> DescribeClusterResponse in
            var request = DescribeClusterRequest()
            request.endpointType = 1
            request.includeFencedBrokers = true
            (request.includeBrokerHealth, request.includeMetadataTerm) = (true, true)
            let response = try await admin.send(request, versions: 2...2).message
            try response.errorCode.check(response.errorMessage)
            return response
        }
    }
}

extension BrokerMetadataPositions {
    /// Records the broker's metadata offset and epoch from a DescribeCluster response. Returns false if the response
    /// lacks these values, as with Apache Kafka.
    fileprivate mutating func record(_ response: DescribeClusterResponse) -> Bool {
        guard let report = BrokerHealthReport(in: response),
            (0..<Int64.max).contains(report.metadataOffset.rawValue),
            let term = response.metadataTerm
        else { return false }
        let end = OffsetAndEpoch(
            offset: report.metadataOffset.next,
            epoch: LeaderEpoch(term))
        record(end, of: report.brokerID)
        return true
    }
}

public import ClientCore
public import Model
internal import Wire
internal import WireMessages

/// The identity of the server at a probed address.
public struct ProbeResult: Hashable, Sendable {
    public let clusterID: String
    /// True if the server at the probed address is the expected broker.
    public let isExpected: Bool
}

extension Admin {
    /// Identifies the server at this client's single bootstrap address. Call this method before any other, because a
    /// client that has discovered other nodes may send the requests to them.
    ///
    /// The probe requests the configuration of `broker`, which only that broker returns.
    public func probe(
        for broker: BrokerID, within limit: Duration
    ) async throws(ClientError) -> ProbeResult {
        var resource = DescribeConfigsRequest.DescribeConfigsResource()
        resource.resourceType = ConfigResource.Kind.broker.rawValue
        resource.resourceName = Identifier(node: broker)
        resource.configurationKeys = ["node.id"]
        var request = DescribeConfigsRequest()
        request.resources = [resource]
        let response = try await send(request, within: limit).message
        let isExpected = response.results.first?.errorCode != .invalidRequest
        let cluster = try await send(
            DescribeClusterRequest(), versions: 0...1, within: limit
        ).message
        try cluster.errorCode.check(cluster.errorMessage)
        return ProbeResult(clusterID: cluster.clusterID, isExpected: isExpected)
    }
}

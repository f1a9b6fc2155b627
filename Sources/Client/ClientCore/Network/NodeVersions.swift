internal import Model
public import Wire
internal import WireMessages

/// The API versions that one node supports, from its ApiVersions response.
public struct NodeVersions: Hashable, Sendable {
    private var ranges: [ApiKey: ClosedRange<Int16>] = [:]
    /// The node ID and cluster ID that the node reported, or nil if it does not report them.
    private(set) var identity: NodeIdentity?
    /// The finalized level of the `transaction.version` feature when the connection was opened.
    private(set) var transactionVersion: Int16 = 0

    init() {}

    init(_ response: ApiVersionsResponse) {
        identity = NodeIdentity(in: response)
        transactionVersion =
            response.finalizedFeatures.first { $0.name == "transaction.version" }?.maxVersionLevel
            ?? 0
        ranges.reserveCapacity(response.apiKeys.count)
        for api in response.apiKeys where api.minVersion <= api.maxVersion {
            ranges[ApiKey(rawValue: api.apiKey)] = api.minVersion...api.maxVersion
        }
    }

    /// The version range that the node supports for an API, or nil if it does not support the API.
    public subscript(_ key: ApiKey) -> ClosedRange<Int16>? { ranges[key] }

    /// Returns the highest version that both the request and the node support, or nil if there is none.
    func latestUsableVersion(for request: OutgoingRequest) -> Int16? {
        guard let offered = ranges[request.apiKey], offered.overlaps(request.versions) else {
            return nil
        }
        return min(offered.upperBound, request.versions.upperBound)
    }
}

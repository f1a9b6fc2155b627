internal import Bytes
internal import Model
public import Wire
public import WireMessages

/// The API versions that another node supports, from its ApiVersions response (KIP-35). The nodes of a cluster may run
/// different builds, so requests use only versions that the peer has advertised.
public struct PeerAPIVersions: Hashable, Sendable {
    private var offered: [ApiKey: ClosedRange<Int16>] = [:]
    /// The cluster and node identity that the peer reported, or nil if it reported none.
    let identity: NodeIdentity?
    /// The cluster's finalized feature levels (KIP-584). Empty if the peer has not loaded the cluster metadata yet.
    private(set) var finalizedFeatures: [String: Int16] = [:]

    init(_ response: ApiVersionsResponse) {
        identity = NodeIdentity(in: response)
        for feature in response.finalizedFeatures {
            finalizedFeatures[feature.name] = feature.maxVersionLevel
        }
        offered.reserveCapacity(response.apiKeys.count)
        for api in response.apiKeys where api.minVersion <= api.maxVersion {
            offered[ApiKey(rawValue: api.apiKey)] = api.minVersion...api.maxVersion
        }
    }

    /// The supported versions of an API, or nil if the peer does not support it.
    public subscript(_ key: ApiKey) -> ClosedRange<Int16>? { offered[key] }

    /// Returns the newest version in `wanted` that the peer supports.
    func latestUsableVersion(of wanted: ClosedRange<Int16>, for key: ApiKey) -> Int16? {
        guard let offered = offered[key], offered.overlaps(wanted) else { return nil }
        return min(offered.upperBound, wanted.upperBound)
    }

    // MARK: ApiVersions request

    /// The version of the first request on a connection. Nodes do not use the misrouting check of v5, and a peer that
    /// predates v5 would need a second round trip.
    static let latestRequestVersion: Int16 = 4

    /// The client software name by which a node recognizes another node's connection from its first request.
    public static let softwareName = "martlet"

    /// An ApiVersions request with this node's client software name and version.
    public static var apiVersionsRequest: ApiVersionsRequest {
        ApiVersionsRequest(clientSoftwareName: softwareName, clientSoftwareVersion: "0.1.0")
    }

    static func encodedRequest(
        _ version: Int16, correlationID: Int32, clientID: Identifier
    ) -> SharedBytes {
        let request = version >= 3 ? apiVersionsRequest : ApiVersionsRequest()
        do throws(EncodeError) {
            return try encodeRequest(
                request, version: version, correlationID: correlationID, clientID: clientID)
        } catch {
            preconditionFailure("Encoding an ApiVersions request must not fail: \(error)")
        }
    }

    enum NegotiationResult: Equatable {
        case versions(PeerAPIVersions)
        /// The peer does not support the request's version. Retry with the given one.
        case retry(Int16)
        case invalid(DecodeError)
    }

    /// Decodes the response to an ApiVersions request of `version`. `frame` excludes the length prefix.
    static func read(_ frame: SharedBytes, to version: Int16) -> NegotiationResult {
        do throws(DecodeError) {
            let response = try ApiVersionsResponse.negotiated(version: version, from: frame).message
            let versions = PeerAPIVersions(response)
            guard response.errorCode == .unsupportedVersion else {
                return response.errorCode == .none
                    ? .versions(versions) : .invalid(.invalidValue("ApiVersions errorCode"))
            }
            let known = min(versions[.apiVersions]?.upperBound ?? 0, version - 1)
            return known < 0 ? .invalid(.invalidValue("ApiVersions version")) : .retry(known)
        } catch {
            return .invalid(error)
        }
    }
}

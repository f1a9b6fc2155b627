internal import Bytes
internal import Model
internal import Wire
package import WireMessages

/// The ApiVersions exchange that starts every connection and discovers the peer's supported versions (KIP-35, KIP-511).
package enum ApiVersionsExchange {
    static let newest: Int16 = ApiVersionsRequest.validVersions.upperBound
    static let softwareName = "martlet"
    static let softwareVersion = "0.1.0"

    enum Outcome: Hashable, Sendable {
        case versions(NodeVersions)
        /// The peer does not support this version of ApiVersions. Retry with the given lower version.
        case retry(version: Int16)
        case unusable(reason: String)
    }

    package static var request: ApiVersionsRequest {
        ApiVersionsRequest(clientSoftwareName: softwareName, clientSoftwareVersion: softwareVersion)
    }

    /// Encodes the request. From v5, a broker rejects it unless it has the `expected` IDs (KIP-1242).
    static func frame(
        version: Int16, correlationID: Int32, clientID: Identifier,
        expected: (clusterID: String, nodeID: BrokerID)? = nil
    ) -> SharedBytes {
        var request = request
        if let expected {
            request.clusterID = expected.clusterID
            request.nodeID = expected.nodeID.rawValue
        }
        do {
            return try OutgoingRequest(request).frame(
                version: version, correlationID: correlationID, clientID: clientID)
        } catch {
            preconditionFailure("the ApiVersions request cannot be encoded: \(error)")
        }
    }

    /// Decodes the response to an ApiVersions request of `version`. A peer that does not support that version responds
    /// in version 0 with its supported range.
    static func read(_ body: SharedBytes, version: Int16) -> Outcome {
        var reader = ByteReader(body)
        do {
            var ahead = ByteReader(body)
            let code = ErrorCode(rawValue: try ahead.int16())
            guard code == .unsupportedVersion else {
                let response = try ApiVersionsResponse(from: &reader, version: version)
                guard response.errorCode != .rebootstrapRequired else {
                    return .unusable(
                        reason: "the address belongs to another broker or cluster "
                            + "(REBOOTSTRAP_REQUIRED). Check DNS and advertised.listeners")
                }
                guard response.errorCode == .none else {
                    return .unusable(reason: "ApiVersions failed with \(response.errorCode)")
                }
                return .versions(NodeVersions(response))
            }
            let response = try ApiVersionsResponse(from: &reader, version: 0)
            let range = NodeVersions(response)[.apiVersions] ?? 0...0
            let lower = min(range.upperBound, version - 1)
            guard lower >= 0 else { return .unusable(reason: "no common version of ApiVersions") }
            return .retry(version: lower)
        } catch {
            return .unusable(reason: "malformed ApiVersions response: \(error)")
        }
    }
}

/// The decoder of response headers.
enum ResponseHeaderDecoder {
    /// Reads a response header and returns its correlation ID.
    static func read(
        _ reader: inout ByteReader, apiKey: ApiKey, version: Int16
    ) throws(DecodeError) -> Int32 {
        let header = try ResponseHeader(
            from: &reader, version: apiKey.responseHeaderVersion(version))
        return header.correlationID
    }
}

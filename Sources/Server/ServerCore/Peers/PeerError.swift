public import Bytes
internal import Model
public import Ports
public import SASL
public import Wire
public import WireMessages

/// The reason why a request to another node failed without a response.
public enum PeerError: Error, Equatable {
    case disconnected(CloseReason)
    case timedOut
    case undecodable(DecodeError)
    case unencodable(EncodeError)
    /// The peer supports none of the API versions that this node can send.
    case unsupportedVersion(ApiKey)
    /// SASL authentication with the other node failed.
    case authenticationFailed(ClientAuthenticationError)
    /// The peer at the address has a different node ID or cluster ID than expected.
    case wrongPeer(NodeIdentity.Mismatch)
    /// `inFlightMax` requests are already queued or in flight.
    case tooManyRequests
}

extension PeerError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .disconnected(let reason): "disconnected: \(reason)"
        case .timedOut: "the request timed out"
        case .undecodable(let error): "the response is malformed: \(error)"
        case .unencodable(let error): "the request cannot be encoded: \(error)"
        case .unsupportedVersion(let api): "the peer supports no usable version of \(api)"
        case .authenticationFailed(let failure): "authentication failed: \(failure)"
        case .wrongPeer(let mismatch): "\(mismatch)"
        case .tooManyRequests: "too many requests are in flight"
        }
    }
}

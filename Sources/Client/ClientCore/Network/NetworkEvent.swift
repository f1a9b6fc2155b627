internal import Bytes
internal import Model

/// A request result or connection state change that `NetworkClient` reports to the client's components.
enum NetworkEvent: Sendable {
    /// A response arrived. `body` excludes the response header.
    case responded(RequestPurpose, version: Int16, body: SharedBytes)
    /// The request was sent and expects no response (acks=0).
    case sent(RequestPurpose)
    /// The request failed without a response. If `wasSent` is true, the server may have processed it.
    case failed(RequestPurpose, ClientError, wasSent: Bool)
    /// A peer's connection became ready for requests.
    /// `followsTimeout` is true if the client closed the previous connection to the peer after a request timeout.
    case ready(Peer, followsTimeout: Bool)
    /// A peer's connection closed, or a connection attempt failed.
    case lost(Peer)
}

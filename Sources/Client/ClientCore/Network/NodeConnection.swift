internal import Bytes
internal import Model
internal import SASL
internal import Wire

/// The connection state and request queues of one peer. This state persists across reconnects.
///
///     idle ──open──► connecting ──connected──► negotiating ──► (authenticating) ───────► ready
///      ▲                 │                          │                        ▲│            ││
///      │                 │                          │                        └┼──re-auth───┘│
///      └─────────────────┴────────── closed ────────┴─────────────────────────┴─────────────┘
///
/// Requests stay in `waiting` until version negotiation and authentication have completed. They are then sent in order,
/// and the responses arrive in the same order.
struct NodeConnection: Sendable {
    enum State: Hashable, Sendable {
        /// No connection exists. The reconnect backoff ends at `notBefore`.
        case idle(notBefore: Instant)
        case connecting(ConnectionID)
        /// The ApiVersions request is in flight.
        case negotiating(ConnectionID)
        /// SASL authentication or re-authentication is in progress.
        case authenticating(ConnectionID)
        case ready(ConnectionID)
    }

    struct QueuedRequest: Sendable {
        let purpose: RequestPurpose
        let request: OutgoingRequest
        /// The request fails if it has not been sent by this time.
        let deadline: Instant
    }

    struct InFlightRequest: Sendable {
        /// The request's purpose, or nil for ApiVersions and SASL requests.
        let purpose: RequestPurpose?
        let apiKey: ApiKey
        let version: Int16
        let correlationID: Int32
        let sentAt: Instant
        var deadline: Instant
    }

    var peer: Peer
    var address: ServerAddress
    var state: State = .idle(notBefore: .zero)
    /// The latest connection that became ready.
    var lastReadyConnection: ConnectionID?
    /// The SASL exchange in progress.
    var authenticator: SASLClientAuthenticator?
    /// The time at which the connection must re-authenticate.
    var reauthenticationTime: Instant = .distantFuture
    /// The API versions that the peer supports. Valid while the connection is ready.
    var versions = NodeVersions()
    var waiting: [QueuedRequest] = []
    var inFlight: [InFlightRequest] = []
    var nextCorrelationID: Int32 = 0
    /// The time after which a connection attempt counts as slow. The client then fails the queued requests, once per
    /// attempt, so that their senders can retry them on another server.
    var slowAfter: Instant = .distantFuture
    var hasFailedQueuedRequests = false
    /// The end of the throttle time that the peer requested (KIP-219). Nothing is sent to the peer before then.
    var throttledUntil: Instant?
    /// The number of failed connection attempts since the connection was last ready.
    var failures = 0
    /// The reason for the last connection failure.
    var lastFailure: String?
    /// True if the last connection was established but received no response.
    var isUnresponsive = false
    /// True if a component needs the connection but has not queued a request yet.
    var isWanted = false
    /// True if the metadata no longer lists the peer. The client does not reconnect to such a peer.
    var isRemovedFromMetadata = false

    var connection: ConnectionID? {
        switch state {
        case .idle: nil
        case .connecting(let id), .negotiating(let id), .authenticating(let id), .ready(let id): id
        }
    }

    var isReady: Bool {
        switch state {
        case .ready: true
        case .idle, .connecting, .negotiating, .authenticating: false
        }
    }

    var wantsConnection: Bool { isWanted || !waiting.isEmpty }

    /// Returns true if the peer may be hung or is throttling: a request or the connection setup has been pending for
    /// longer than `slowResponseThreshold`, or a throttle time is in effect.
    func isSlow(now: Instant, slowResponseThreshold: Duration) -> Bool {
        if connection != nil, !isReady, now >= slowAfter { return true }
        if let throttledUntil, now < throttledUntil { return true }
        return inFlight.first.map { now >= $0.sentAt + slowResponseThreshold } ?? false
    }

    /// Returns true if the connection attempt is slow and its queued requests should fail now, so that they can be
    /// retried on another server.
    func shouldFailQueuedRequests(_ now: Instant) -> Bool {
        connection != nil && !isReady && !hasFailedQueuedRequests && now >= slowAfter
    }

    /// The number of queued and in-flight requests.
    var load: Int { waiting.count + inFlight.count }

    /// The next time at which the connection has a timeout, backoff or other deadline to handle.
    var nextDeadline: Instant {
        var next = inFlight.first?.deadline ?? .distantFuture
        if isReady, let throttledUntil { return min(next, throttledUntil) }
        for request in waiting { next = min(next, request.deadline) }
        switch state {
        case .idle(let notBefore):
            return wantsConnection ? min(next, notBefore) : next
        case .connecting, .negotiating, .authenticating:
            return hasFailedQueuedRequests || waiting.isEmpty ? next : min(next, slowAfter)
        case .ready:
            return next
        }
    }

    /// Returns the next correlation ID. IDs wrap around to 0 and are never negative.
    mutating func takeCorrelationID() -> Int32 {
        defer { nextCorrelationID = nextCorrelationID == .max ? 0 : nextCorrelationID + 1 }
        return nextCorrelationID
    }
}

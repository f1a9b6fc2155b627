internal import Health
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry
internal import Wire

/// Detects client requests on one shard that receive neither a response nor an error for a long time. Such a request
/// keeps its client from making progress, just as a failed request does (decision 0518). Confined to the shard's event
/// loop.
struct StalledRequestDetector {
    /// The maximum number of in-flight requests whose age this detector tracks. The detector does not track further
    /// requests until a check has removed completed requests.
    static let watchedMax = 10_000

    private struct Watched {
        weak var connection: ClientConnection?
        let slot: UInt64
        let api: ApiKey
        let receivedAt: Instant
    }

    private var watched: [Watched] = []

    /// Starts to track the age of a request that its handler has not completed immediately. Ignores the requests of
    /// APIs that may legitimately wait for a long time (see `expectsPromptResponse`).
    mutating func watch(_ request: RequestContext, in slot: UInt64, of connection: ClientConnection)
    {
        let api = request.header.apiKey
        guard Self.expectsPromptResponse(api), connection.isInFlight(slot),
            connection.isFromNode != true, watched.count < Self.watchedMax
        else { return }
        watched.append(
            Watched(connection: connection, slot: slot, api: api, receivedAt: request.receivedAt))
    }

    /// Forgets the requests that have ended, and logs the oldest request if it has waited for too long.
    mutating func check(at now: Instant, log: Log) {
        watched.removeAll { $0.connection?.isInFlight($0.slot) != true }
        guard let oldest = watched.first, let connection = oldest.connection,
            now - oldest.receivedAt >= FailureEvents.stallTime
        else { return }
        log.write(
            .warn, "requestStalled", peer: "\(oldest.api)",
            [
                "request": oldest.api, "peer": connection.peer,
                "cause": "A request has had no response for \((now - oldest.receivedAt).rounded).",
            ])
    }

    /// Returns true for the APIs that applications need and that a healthy cluster serves promptly.
    ///
    /// The result is false for requests that can have a valid reason to wait. Produce, Fetch and administrative
    /// requests can wait as long as the client specifies. JoinGroup and SyncGroup can wait for other group members, so
    /// the group coordinator decides whether they are stalled.
    private static func expectsPromptResponse(_ api: ApiKey) -> Bool {
        switch api {
        case .metadata, .findCoordinator, .listOffsets, .offsetFetch, .offsetCommit, .heartbeat,
            .consumerGroupHeartbeat, .shareGroupHeartbeat, .streamsGroupHeartbeat,
            .shareAcknowledge, .initProducerId, .addPartitionsToTxn, .addOffsetsToTxn,
            .txnOffsetCommit, .endTxn:
            true
        default: false
        }
    }
}

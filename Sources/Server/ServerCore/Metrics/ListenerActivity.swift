internal import Health
internal import Model
package import Wire

/// Counts the client connections and requests of one listener on one event loop. The health checks use these totals to
/// compute the share of connections and requests that fail.
///
/// The counters are local to the loop, so counting needs no lock. The loop passes the counts to the
/// `SustainedFailureTracker` once a second.
package final class ListenerActivity {
    /// The size of the table of request counts, which is indexed by API key. All of Kafka's API keys are below this
    /// value.
    private static let apiCount = 128
    private static let dataAPIs: Set<ApiKey> = [.produce, .fetch, .shareFetch]

    private var connections = 0
    private var requests = [Int](repeating: 0, count: apiCount)
    private var hasRequests = false

    /// Counts a connection that has completed its handshake and its login, and has sent a request.
    package func connectionEstablished() { connections += 1 }

    package func requestCompleted(_ api: ApiKey) {
        let index = Int(api.rawValue)
        guard index >= 0, index < Self.apiCount else { return }
        requests[index] += 1
        hasRequests = true
    }

    /// Reports the listener's numbers of established connections and completed requests to `tracker`. Then resets these
    /// counters.
    func report(to tracker: inout SustainedFailureTracker, listener: String, at now: Instant) {
        if connections > 0 { tracker.recordConnections(connections, to: listener, at: now) }
        connections = 0
        guard hasRequests else { return }
        hasRequests = false
        for index in 0..<Self.apiCount where requests[index] > 0 {
            let api = ApiKey(rawValue: Int16(index))
            tracker.recordRequests(requests[index], of: "\(api)", at: now)
            if Self.dataAPIs.contains(api) { tracker.recordService(by: listener, at: now) }
            requests[index] = 0
        }
    }
}

internal import Health
internal import Model
package import Wire

/// The connections and requests of clients that one event loop has counted for one listener. The health model compares
/// the failures with these counts. The loop reports them once a second, so that a request needs no lock.
package final class ListenerActivity {
    /// The number of API keys that are counted. The keys of Apache Kafka are all lower.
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

    /// Passes the counts to `tracker`, and resets them.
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

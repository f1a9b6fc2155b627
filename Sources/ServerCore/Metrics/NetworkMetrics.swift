package import Model
internal import Telemetry
package import Wire

/// One loop's metrics of requests, and of connections by listener.
package final class NetworkMetrics {
    private let registry: Metrics
    private let paused: Counter
    private var limits: [RequestLimit: Counter] = [:]
    private var listeners: [String: ListenerMetrics] = [:]
    /// The request counters by API, version and sender (follower or client), created on first use.
    private var requests: [Int64: Counter] = [:]
    /// The latency histograms by API and sender (follower or client), created on first use.
    private var times: [Int32: Histogram] = [:]

    init(registry: Metrics) {
        self.registry = registry
        paused = registry.counter(Catalogue.readsPaused)
        for limit in RequestLimit.allCases {
            limits[limit] = registry.counter(Catalogue.requestLimitsReached, limit.rawValue)
        }
    }

    /// Returns a listener's metrics. Each connection looks them up once.
    package func listener(_ name: String) -> ListenerMetrics {
        if let known = listeners[name] { return known }
        let made = ListenerMetrics(registry, name)
        listeners[name] = made
        return made
    }

    package func readingPaused() { paused.add() }

    package func limitReached(_ limit: RequestLimit) { limits[limit]?.add() }

    /// Records the total time from a request's arrival to its response, including waits for replicas or records.
    package func requestAnswered(_ api: ApiKey, isFollower: Bool, took: Duration, at now: Instant) {
        let key = Int32(api.rawValue) << 1 | (isFollower ? 1 : 0)
        if let histogram = times[key] {
            histogram.record(took, at: now)
            return
        }
        let metric = Catalogue.requestTotalTime
        let histogram = registry.histogram(metric, Self.name(api, isFollower))
        if api == .fetch { registry.join(histogram, metric, "\(api)") }
        times[key] = histogram
        histogram.record(took, at: now)
    }

    package func requestBegun(_ api: ApiKey, version: Int16, isFollower: Bool = false) {
        let key =
            Int64(api.rawValue) << 17 | Int64(UInt16(bitPattern: version)) << 1
            | (isFollower ? 1 : 0)
        if let counter = requests[key] {
            counter.add()
            return
        }
        let counter = registry.counter(
            Catalogue.requests, Self.name(api, isFollower), "\(version)")
        if api == .fetch { registry.join(counter, Catalogue.requests, "\(api)", "\(version)") }
        requests[key] = counter
        counter.add()
    }

    /// Returns the metric label for an API. Consumer and follower fetches have separate labels, because high latency is
    /// normal only for consumers.
    private static func name(_ api: ApiKey, _ isFollower: Bool) -> String {
        guard api == .fetch else { return "\(api)" }
        return isFollower ? "FetchFollower" : "FetchConsumer"
    }
}

/// One loop's metrics of the connections to one listener.
package final class ListenerMetrics {
    private let connections: Gauge
    private let created: Counter
    private let closed: Counter
    private let refusedFrames: Counter
    private let refused: [ConnectionRejection: Counter]
    private let logins: Counter
    private let loginsFailed: Counter
    private let renewals: Counter
    private let renewalsFailed: Counter
    private let sessionsExpired: Counter

    init(_ registry: Metrics, _ name: String) {
        connections = registry.gauge(Catalogue.connections, name)
        created = registry.counter(Catalogue.connectionsCreated, name)
        closed = registry.counter(Catalogue.connectionsClosed, name)
        refusedFrames = registry.counter(Catalogue.framesRefused, name)
        refused = Dictionary(
            uniqueKeysWithValues: ConnectionRejection.allCases.map {
                ($0, registry.counter(Catalogue.connectionsRefused, name, $0.rawValue))
            })
        logins = registry.counter(Catalogue.logins, name)
        loginsFailed = registry.counter(Catalogue.loginsFailed, name)
        renewals = registry.counter(Catalogue.loginRenewals, name)
        renewalsFailed = registry.counter(Catalogue.loginRenewalsFailed, name)
        sessionsExpired = registry.counter(Catalogue.sessionsExpired, name)
    }

    package func connectionOpened() {
        connections.add(1)
        created.add()
    }

    package func connectionClosed() {
        connections.add(-1)
        closed.add()
    }

    package func requestRefused() { refusedFrames.add() }
    package func connectionRefused(_ reason: ConnectionRejection) { refused[reason]?.add() }
    package func loginSucceeded(isRenewal: Bool) { (isRenewal ? renewals : logins).add() }
    package func loginFailed(isRenewal: Bool) { (isRenewal ? renewalsFailed : loginsFailed).add() }
    package func sessionExpired() { sessionsExpired.add() }
}

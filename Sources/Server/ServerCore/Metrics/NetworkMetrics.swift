internal import Health
public import Model
internal import Telemetry
public import Wire

/// One loop's metrics of requests, and of connections by listener.
public final class NetworkMetrics {
    private let registry: Metrics
    private let paused: Counter
    public let requestQuotas: RequestQuotaMetrics
    private var limits: [RequestLimit: Counter] = [:]
    private var listeners: [String: ListenerMetrics] = [:]
    /// The request counters by API, version and sender (follower or client), created on first use.
    private var requests: [Int64: Counter] = [:]
    /// The latency histograms by API and sender (follower or client), created on first use.
    private var times: [Int32: Histogram] = [:]

    init(registry: Metrics) {
        self.registry = registry
        requestQuotas = RequestQuotaMetrics(registry: registry)
        paused = registry.counter(MetricCatalog.readsPaused)
        for limit in RequestLimit.allCases {
            limits[limit] = registry.counter(MetricCatalog.requestLimitsReached, limit.rawValue)
        }
    }

    /// Returns a listener's metrics. Each connection looks them up once.
    public func listener(_ name: String) -> ListenerMetrics {
        if let known = listeners[name] { return known }
        let newMetrics = ListenerMetrics(registry, name)
        listeners[name] = newMetrics
        return newMetrics
    }

    /// Reports to `tracker` how many connections and requests each listener has had since the previous report.
    func reportActivity(to tracker: inout SustainedFailureTracker, at now: Instant) {
        for (name, metrics) in listeners {
            metrics.activity.report(to: &tracker, listener: name, at: now)
        }
    }

    public func readingPaused() { paused.add() }

    public func limitReached(_ limit: RequestLimit) { limits[limit]?.add() }

    /// Records the total time from a request's arrival to its response, including waits for replicas or records.
    public func requestCompleted(
        _ api: ApiKey, isFollower: Bool, latency: Duration, at now: Instant
    ) {
        let key = Int32(api.rawValue) << 1 | (isFollower ? 1 : 0)
        if let histogram = times[key] {
            histogram.record(latency, at: now)
            return
        }
        let metric = MetricCatalog.requestTotalTime
        let histogram = registry.histogram(metric, Self.name(api, isFollower))
        if api == .fetch { registry.addToSeries(histogram, metric, "\(api)") }
        times[key] = histogram
        histogram.record(latency, at: now)
    }

    public func requestStarted(_ api: ApiKey, version: Int16, isFollower: Bool = false) {
        let key =
            Int64(api.rawValue) << 17 | Int64(UInt16(bitPattern: version)) << 1
            | (isFollower ? 1 : 0)
        if let counter = requests[key] {
            counter.add()
            return
        }
        let counter = registry.counter(
            MetricCatalog.requests, Self.name(api, isFollower), "\(version)")
        if api == .fetch {
            registry.addToSeries(counter, MetricCatalog.requests, "\(api)", "\(version)")
        }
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
public final class ListenerMetrics {
    package let activity = ListenerActivity()
    private let connections: Gauge
    private let created: Counter
    private let closed: Counter
    private let rejectedFrames: Counter
    private let rejectedConnections: [ConnectionRejection: Counter]
    private let authentications: Counter
    private let failedAuthentications: Counter
    private let reauthentications: Counter
    private let failedReauthentications: Counter
    private let sessionsExpired: Counter
    private let acceptThrottleTime: Counter

    init(_ registry: Metrics, _ name: String) {
        connections = registry.gauge(MetricCatalog.connections, name)
        created = registry.counter(MetricCatalog.connectionsCreated, name)
        closed = registry.counter(MetricCatalog.connectionsClosed, name)
        rejectedFrames = registry.counter(MetricCatalog.framesRejected, name)
        rejectedConnections = Dictionary(
            uniqueKeysWithValues: ConnectionRejection.allCases.map {
                ($0, registry.counter(MetricCatalog.connectionsRejected, name, $0.rawValue))
            })
        authentications = registry.counter(MetricCatalog.authentications, name)
        failedAuthentications = registry.counter(MetricCatalog.authenticationsFailed, name)
        reauthentications = registry.counter(MetricCatalog.reauthentications, name)
        failedReauthentications = registry.counter(MetricCatalog.reauthenticationsFailed, name)
        sessionsExpired = registry.counter(MetricCatalog.sessionsExpired, name)
        acceptThrottleTime = registry.counter(MetricCatalog.acceptThrottleTime, name)
    }

    public func connectionOpened() {
        connections.add(1)
        created.add()
    }

    public func connectionClosed() {
        connections.add(-1)
        closed.add()
    }

    public func requestRejected() { rejectedFrames.add() }
    public func connectionRejected(_ reason: ConnectionRejection) {
        rejectedConnections[reason]?.add()
    }
    public func authenticationSucceeded(isReauthentication: Bool) {
        (isReauthentication ? reauthentications : authentications).add()
    }
    public func authenticationFailed(isReauthentication: Bool) {
        (isReauthentication ? failedReauthentications : failedAuthentications).add()
    }
    public func sessionExpired() { sessionsExpired.add() }
    public func acceptThrottled(for delay: Duration) {
        acceptThrottleTime.add(delay.inMilliseconds)
    }
}

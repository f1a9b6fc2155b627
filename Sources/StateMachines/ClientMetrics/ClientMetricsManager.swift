public import Compression
public import Model

/// The fields of a PushTelemetry request that the broker validates before it decodes the payload.
public struct TelemetryPush: Sendable {
    public var instanceID: UUID
    public var subscriptionID: Int32
    public var isTerminating: Bool
    public var compressionType: Int8
    /// The size of the payload in bytes, before decompression.
    public var size: Int

    public init(
        instanceID: UUID, subscriptionID: Int32, isTerminating: Bool, compressionType: Int8,
        size: Int
    ) {
        self.instanceID = instanceID
        self.subscriptionID = subscriptionID
        self.isTerminating = isTerminating
        self.compressionType = compressionType
        self.size = size
    }
}

/// The state machine for GetTelemetrySubscriptions and PushTelemetry (KIP-714), like Kafka's class of the same name.
/// It also keeps each client's last pushed values until the client instance expires.
public struct ClientMetricsManager: Sendable {
    /// A rejected request.
    public struct Rejection: Error, Equatable {
        public let code: ErrorCode
    }

    /// The codecs that clients may use, in order of preference.
    public static let acceptedCodecs: [CompressionCodec] = [.zstd, .lz4, .gzip, .snappy]
    /// The maximum number of client instances. At the limit, the least recently used instances are evicted.
    static let instancesMax = 16_384
    /// The minimum time for which an idle instance is kept. Otherwise, an instance expires after three push intervals.
    static let expiryMin = Duration.seconds(60)
    private static let expiryCheckInterval = Duration.seconds(1)

    /// The maximum size of a payload in bytes (`telemetry.max.bytes`).
    public let bytesMax: Int
    private let seriesMax: Int
    /// The number of series of all instances.
    public private(set) var seriesCount = 0
    private var subscriptions: [ClientMetricsSubscription] = []
    private var subscriptionsVersion = 0
    private var instances: [UUID: ClientInstance] = [:]
    /// The instance whose session each open connection has started most recently.
    private var instancesByConnection: [String: UUID] = [:]
    private var requestCount: UInt64 = 0
    private var nextExpiryCheck = Instant.zero

    public init(bytesMax: Int, seriesMax: Int) {
        self.bytesMax = bytesMax
        self.seriesMax = seriesMax
    }

    public var instanceCount: Int { instances.count }

    /// Replaces all subscriptions. Each client is matched again at its next request.
    public mutating func replaceSubscriptions(_ subscriptions: [ClientMetricsSubscription]) {
        self.subscriptions = subscriptions
        subscriptionsVersion += 1
    }

    // MARK: Requests

    /// Handles GetTelemetrySubscriptions.
    ///
    /// - Throws: THROTTLING_QUOTA_EXCEEDED if the client's previous request is more recent than its push interval.
    public mutating func subscription(
        of id: UUID, _ client: ClientAttributes, now: Instant
    ) throws(Rejection) -> MergedSubscription {
        var session = session(of: id, client, now: now)
        defer { instances[id]?.session = session }
        guard session.admitSubscriptionRequest(at: now) else {
            throw Rejection(code: .throttlingQuotaExceeded)
        }
        session.lastError = .none
        return session.subscription
    }

    /// Validates a PushTelemetry request, and returns the parameters for decoding its payload.
    public mutating func admit(
        _ push: TelemetryPush, _ client: ClientAttributes, now: Instant
    ) throws(Rejection) -> (subscription: MergedSubscription, codec: CompressionCodec) {
        let id = push.instanceID
        guard id.high != 0 || id.low > 1 else { throw Rejection(code: .invalidRequest) }
        var session = session(of: id, client, now: now)
        defer { instances[id]?.session = session }
        let codec = UInt8(exactly: push.compressionType).flatMap(CompressionCodec.init(rawValue:))
        session.lastError =
            if session.isTerminating {
                .invalidRequest
            } else if !session.admitPush(at: now), !push.isTerminating {
                .throttlingQuotaExceeded
            } else if push.subscriptionID != session.subscription.id {
                .unknownSubscriptionId
            } else if codec == nil {
                .unsupportedCompressionType
            } else {
                push.size > bytesMax ? .telemetryTooLarge : .none
            }
        session.isTerminating = push.isTerminating
        if push.isTerminating { instances[id]?.expiresAt = now + Self.expiryMin }
        guard session.lastError == .none, let codec else {
            throw Rejection(code: session.lastError)
        }
        return (session.subscription, codec)
    }

    /// Replaces an instance's series with the series of an admitted push. Returns the number of data points that were
    /// dropped because of a limit.
    public mutating func store(_ metrics: PushedMetrics, of id: UUID, _ client: ClientAttributes)
        -> Int
    {
        guard let previous = instances[id]?.series else {
            return metrics.droppedCount + metrics.points.count
        }
        let capacity = seriesMax - (seriesCount - previous.count)
        var series: [ClientSeries: Double] = [:]
        var dropped = metrics.droppedCount
        for point in metrics.points {
            guard series.count < capacity else {
                dropped += 1
                continue
            }
            series[point.series] = point.value + (point.isDelta ? previous[point.series] ?? 0 : 0)
        }
        seriesCount += series.count - previous.count
        let clientID = String(
            decoding: (client.clientID ?? "").utf8.prefix(ClientSeries.textBytesMax), as: UTF8.self)
        instances[id]?.series = series
        instances[id]?.labels = [
            .init(name: "client_id", value: clientID),
            .init(name: "client_instance_id", value: id.description),
        ]
        return dropped
    }

    /// Returns the current value of every series, in unspecified order.
    public var samples: [(series: ClientSeries, value: Double)] {
        instances.values.flatMap { instance in
            instance.series.map { series, value in
                var series = series
                series.labels = instance.labels + series.labels
                return (series, value)
            }
        }
    }

    // MARK: Instance cache

    /// Creates or refreshes an instance, and returns its protocol state.
    private mutating func session(of id: UUID, _ client: ClientAttributes, now: Instant)
        -> ClientInstance.Session
    {
        if now >= nextExpiryCheck { removeExpired(now: now) }
        let session: ClientInstance.Session
        if let known = instances[id]?.session, known.subscriptionsVersion == subscriptionsVersion {
            session = known
        } else {
            let matching = subscriptions.filter { $0.matches(client, instanceID: id) }
            session = .init(
                MergedSubscription(matching, instanceID: id),
                subscriptionsVersion: subscriptionsVersion)
            instancesByConnection[client.connection] = id
        }
        if instances[id] == nil {
            if instances.count >= Self.instancesMax { evictLeastRecentlyUsed() }
            instances[id] = ClientInstance(session: session)
        }
        requestCount += 1
        instances[id]?.lastUse = requestCount
        instances[id]?.expiresAt = now + max(Self.expiryMin, session.subscription.pushInterval * 3)
        return session
    }

    /// Ends the session that a connection has started, so that its client is not throttled after it has reconnected.
    public mutating func connectionClosed(_ connection: String) {
        guard let id = instancesByConnection.removeValue(forKey: connection) else { return }
        instances[id]?.session = nil
    }

    /// Removes the expired instances and their series.
    public mutating func removeExpired(now: Instant) {
        nextExpiryCheck = now + Self.expiryCheckInterval
        removeInstances { $0.expiresAt <= now }
    }

    /// Evicts a sixteenth of the instances, so that the cost of sorting is spread over many requests.
    private mutating func evictLeastRecentlyUsed() {
        let oldestRetained = instances.values.map(\.lastUse).sorted()[Self.instancesMax / 16]
        removeInstances { $0.lastUse < oldestRetained }
    }

    private mutating func removeInstances(where shouldRemove: (ClientInstance) -> Bool) {
        for (id, instance) in instances.filter({ shouldRemove($0.value) }) {
            seriesCount -= instance.series.count
            instances[id] = nil
        }
    }
}

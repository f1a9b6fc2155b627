internal import Bytes
internal import Model

/// The union of all subscriptions that match one client instance.
public struct MergedSubscription: Equatable, Sendable {
    /// A checksum of the other fields and the instance ID. All brokers compute the same value, so a client can push its
    /// metrics to any broker.
    public let id: Int32
    /// The sorted name prefixes of the requested metrics. `["*"]` requests all metrics, and `[]` requests no metrics.
    public let metrics: [String]
    public let pushIntervalMs: Int32

    init(_ matching: [ClientMetricsSubscription], instanceID: UUID) {
        let all = ClientMetricsSubscription.allMetrics
        let prefixes = Set(matching.flatMap(\.metrics))
        metrics = prefixes.contains(all) ? [all] : prefixes.sorted()
        // As in Kafka, the push interval never exceeds the default interval.
        pushIntervalMs = matching.reduce(ClientMetricsSubscription.defaultIntervalMs) {
            min($0, $1.intervalMs)
        }
        let text = "[\(metrics.joined(separator: ", "))]\(pushIntervalMs)"
        let folded = instanceID.high ^ instanceID.low
        id = Int32(
            bitPattern: CRC32C.checksum(Array(text.utf8))
                ^ UInt32(truncatingIfNeeded: folded ^ (folded >> 32)))
    }

    var pushInterval: Duration { .milliseconds(pushIntervalMs) }

    /// Returns true if the metric with this OpenTelemetry name was requested.
    func includes(_ name: String) -> Bool {
        metrics.contains {
            $0 == ClientMetricsSubscription.allMetrics || name.utf8.starts(with: $0.utf8)
        }
    }
}

/// The state of one client instance, like Kafka's `ClientMetricsInstance`.
struct ClientInstance: Sendable {
    /// The instance's protocol state, which is reset when the subscriptions change or the connection of its first
    /// request closes.
    struct Session: Sendable {
        let subscription: MergedSubscription
        let subscriptionsVersion: Int
        var isTerminating = false
        var lastError = ErrorCode.none
        private var lastRequestAt: Instant?
        /// True if the last accepted request was a push.
        private var hasPushed = false

        init(_ subscription: MergedSubscription, subscriptionsVersion: Int) {
            self.subscription = subscription
            self.subscriptionsVersion = subscriptionsVersion
        }

        /// Records the time and returns true if the push interval has elapsed since the previous request. An earlier
        /// subscription request is admitted only after the two errors that make a client repeat it immediately.
        mutating func admitSubscriptionRequest(at now: Instant) -> Bool {
            guard hasIntervalElapsed(at: now) else {
                return lastError == .unknownSubscriptionId
                    || lastError == .unsupportedCompressionType
            }
            (lastRequestAt, hasPushed) = (now, false)
            return true
        }

        /// Returns false if the push follows the previous push within the push interval. Otherwise, records the time
        /// and returns true. The first push after a subscription request may be early, because clients add jitter.
        mutating func admitPush(at now: Instant) -> Bool {
            guard !hasPushed || hasIntervalElapsed(at: now) else { return false }
            (lastRequestAt, hasPushed) = (now, true)
            return true
        }

        private func hasIntervalElapsed(at now: Instant) -> Bool {
            lastRequestAt.map { now - $0 >= subscription.pushInterval } ?? true
        }
    }

    /// Nil after the connection has closed. The series remain until the instance expires.
    var session: Session?
    var expiresAt = Instant.zero
    /// The sequence number of the instance's last request, for LRU eviction.
    var lastUse: UInt64 = 0
    /// The labels that identify the client in all of its series.
    var labels: [ClientSeries.Label] = []
    /// The values of the last push.
    var series: [ClientSeries: Double] = [:]
}

public import Bytes
public import ClientMetrics
internal import Compression
internal import Configuration
public import Metadata
public import Model
internal import Ports
internal import Synchronization
public import Telemetry

/// The driver of the node's `ClientMetricsManager` (KIP-714). It takes the place of Kafka's telemetry plug-in: it
/// decodes pushed metrics and provides them to the metrics endpoint. Safe to use from any loop.
public final class ClientTelemetryReceiver: Sendable {
    /// The value of `client.telemetry.enable`. If false, the APIs are not advertised and no subscription applies.
    public let isEnabled: Bool
    /// The value of `telemetry.max.bytes`. It limits a payload both before and after decompression.
    public let bytesMax: Int
    private let manager: Mutex<ClientMetricsManager>
    /// The thread that decodes payloads, so that they cannot delay an event loop.
    private let decoding = CoordinatorThreadPool(threads: 1)
    private let world: NodeEnvironment
    private let directory: String
    private let log: Log
    /// The event counts by metric name. Several threads update them, so they are not `Counter` cells.
    private let counts = Mutex<[String: Int64]>([:])

    init(_ configuration: NodeConfiguration, _ world: NodeEnvironment, _ log: Log) {
        let settings = configuration.settings
        isEnabled = settings.flag("client.telemetry.enable")
        bytesMax = settings.int("telemetry.max.bytes")
        manager = Mutex(
            ClientMetricsManager(
                bytesMax: bytesMax, seriesMax: settings.int("client.telemetry.max.series")))
        directory = configuration.metadataDirectory
        self.world = world
        self.log = log
    }

    /// Replaces the subscriptions with those in `image`. An invalid one, such as an unsupported pattern, is
    /// logged and matches no client.
    public func reloadSubscriptions(from image: MetadataImage) {
        guard isEnabled else { return }
        var subscriptions: [ClientMetricsSubscription] = []
        for resource in image.configuredResources(of: .clientMetrics) {
            do throws(ClientMetricsSubscription.InvalidConfig) {
                subscriptions.append(try ClientMetricsSubscription(image.dictionary(of: resource)))
            } catch {
                log.warn(
                    "clientMetricsSubscriptionIgnored",
                    ["subscription": resource.name, "cause": error.message])
            }
        }
        manager.withLock { $0.replaceSubscriptions(subscriptions) }
    }

    /// Handles GetTelemetrySubscriptions.
    public func subscription(
        of id: UUID, _ client: ClientAttributes, now: Instant
    ) throws(ClientMetricsManager.Rejection) -> MergedSubscription {
        try withManager { manager throws(ClientMetricsManager.Rejection) in
            try manager.subscription(of: id, client, now: now)
        }
    }

    /// Handles PushTelemetry. `completion` is called once, on any thread.
    public func receive(
        _ push: TelemetryPush, payload: SharedBytes, from client: ClientAttributes, now: Instant,
        completion: @escaping @Sendable (ErrorCode) -> Void
    ) {
        let admitted: (subscription: MergedSubscription, codec: CompressionCodec)
        do throws(ClientMetricsManager.Rejection) {
            admitted = try withManager { manager throws(ClientMetricsManager.Rejection) in
                try manager.admit(push, client, now: now)
            }
        } catch {
            return completion(error.code)
        }
        guard !payload.isEmpty, !admitted.subscription.metrics.isEmpty else {
            return completion(.none)
        }
        let isQueued = decoding.perform(for: 0, world.fileSystem, in: directory) { [self] in
            do throws(InvalidTelemetryPayload) {
                let metrics = try PushedMetrics(
                    payload, codec: admitted.codec, bytesMax: bytesMax,
                    subscription: admitted.subscription)
                let dropped = manager.withLock { $0.store(metrics, of: push.instanceID, client) }
                count(MetricCatalog.telemetryExports)
                count(MetricCatalog.telemetryDroppedPoints, dropped)
                completion(.none)
            } catch {
                count(MetricCatalog.telemetryErrors)
                log.write(
                    .warn, "clientTelemetryInvalid", peer: client.address, ["cause": error.reason])
                completion(.invalidRecord)
            }
        }
        guard !isQueued else { return }
        count(MetricCatalog.telemetryThrottled)
        completion(.throttlingQuotaExceeded)
    }

    /// Ends the session that the connection from `peer` has started, if any.
    public func connectionClosed(peer: String) {
        manager.withLock { $0.connectionClosed(peer) }
    }

    /// Returns the pushed series that have not expired, and the receiver's own metrics.
    public func samples(at now: Instant) -> [MetricSample] {
        // The samples are built from a copy, so that requests do not wait for the scrape.
        let state = manager.withLock { manager in
            manager.removeExpired(now: now)
            return manager
        }
        let counts = counts.withLock { $0 }
        let counters = [
            MetricCatalog.telemetryUnknownSubscriptions, MetricCatalog.telemetryThrottled,
            MetricCatalog.telemetryExports, MetricCatalog.telemetryErrors,
            MetricCatalog.telemetryDroppedPoints,
        ]
        var samples = counters.map { MetricSample($0, [], counts[$0.name] ?? 0) }
        samples.append(
            MetricSample(MetricCatalog.telemetryInstances, [], Int64(state.instanceCount)))
        samples.append(MetricSample(MetricCatalog.telemetrySeries, [], Int64(state.seriesCount)))
        for (series, value) in state.samples {
            let metric = MetricCatalog.pushedByClient(
                series.name, isCounter: series.isCounter, labels: series.labels.map(\.name))
            samples.append(MetricSample(metric, series.labels.map(\.value), .real(value)))
        }
        return samples
    }

    /// Runs `body` under the lock, and counts its rejection.
    private func withManager<Value: Sendable>(
        _ body: (inout ClientMetricsManager) throws(ClientMetricsManager.Rejection) -> Value
    ) throws(ClientMetricsManager.Rejection) -> Value {
        do throws(ClientMetricsManager.Rejection) {
            return try manager.withLock { manager throws(ClientMetricsManager.Rejection) in
                try body(&manager)
            }
        } catch {
            if error.code == .throttlingQuotaExceeded { count(MetricCatalog.telemetryThrottled) }
            if error.code == .unknownSubscriptionId {
                count(MetricCatalog.telemetryUnknownSubscriptions)
            }
            throw error
        }
    }

    private func count(_ metric: MetricDefinition, _ amount: Int = 1) {
        counts.withLock { $0[metric.name, default: 0] += Int64(amount) }
    }
}

import Compression
import Model
import Testing

@testable import ClientMetrics

@Suite("Client telemetry sessions")
final class ClientMetricsManagerTests {
    private var manager = ClientMetricsManager(bytesMax: 100, seriesMax: 3)
    private var now = Instant.zero
    private let id = UUID(high: 9, low: 9)
    private let client = ClientAttributes(
        clientID: "orders-1", softwareName: "librdkafka", softwareVersion: "2.0",
        address: "10.0.0.1", port: "5", connection: "10.0.0.1:5")

    init() throws { try subscribe(["metrics": "*", "interval.ms": "1000"]) }

    private func subscribe(_ configs: [String: String]...) throws {
        manager.replaceSubscriptions(try configs.map { try ClientMetricsSubscription($0) })
    }

    private func get(_ other: UUID? = nil) throws -> MergedSubscription {
        try manager.subscription(of: other ?? id, client, now: now)
    }

    private func push(
        _ subscriptionID: Int32, terminating: Bool = false, codec: Int8 = 0, size: Int = 1
    ) -> ErrorCode {
        let push = TelemetryPush(
            instanceID: id, subscriptionID: subscriptionID, isTerminating: terminating,
            compressionType: codec,
            size: size)
        do {
            _ = try manager.admit(push, client, now: now)
            return .none
        } catch {
            return error.code
        }
    }

    @Test func `a client that matches several subscriptions gets the shortest push interval`()
        throws
    {
        try subscribe(
            [
                "metrics": "b,a", "interval.ms": "5000",
                "match": "client_id=orders-.*, client_source_port = 5",
            ],
            ["metrics": "a,c", "interval.ms": "2000", "match": "client_instance_id=\(id)"],
            ["metrics": "*", "interval.ms": "100", "match": "client_id=orders"],
            ["metrics": "d", "match": "client_id=orders-1,client_software_name=java"])
        let subscription = try get()
        #expect(subscription.metrics == ["a", "b", "c"])
        #expect(subscription.pushIntervalMs == 2000)
    }

    @Test(arguments: [
        ["interval.ms": "99"], ["interval.ms": "3600001"], ["match": "client_id"],
        ["match": "user=a"],
        ["match": "client_id=("],
    ])
    func `an invalid client metrics subscription is rejected`(configs: [String: String]) {
        #expect(throws: ClientMetricsSubscription.InvalidConfig.self) {
            try ClientMetricsSubscription(configs)
        }
    }

    @Test
    func `early telemetry requests are throttled, except the first and the terminating push`()
        throws
    {
        let subscription = try get()
        #expect(throws: ClientMetricsManager.Rejection(code: .throttlingQuotaExceeded)) {
            try get()
        }
        #expect(push(subscription.id) == .none)
        now = now + .milliseconds(999)
        #expect(push(subscription.id) == .throttlingQuotaExceeded)
        now = now + .milliseconds(1)
        #expect(push(subscription.id) == .none)
        #expect(push(subscription.id, terminating: true) == .none)
        now = now + .seconds(5)
        #expect(push(subscription.id) == .invalidRequest)
    }

    @Test func `a client with an outdated subscription ID is rejected and may refetch at once`()
        throws
    {
        let old = try get()
        try subscribe(["metrics": "a", "interval.ms": "1000"])
        #expect(push(old.id) == .unknownSubscriptionId)
        let new = try get()
        #expect(push(new.id) == .throttlingQuotaExceeded)
        now = now + .seconds(1)
        #expect(push(new.id, codec: -1) == .unsupportedCompressionType)
        #expect(try get() == new)
        now = now + .seconds(1)
        #expect(push(new.id, size: 101) == .telemetryTooLarge)
    }

    @Test func `a client is throttled on a second connection until its first connection closes`()
        throws
    {
        let second = ClientAttributes(
            clientID: "orders-1", softwareName: "librdkafka", softwareVersion: "2.0",
            address: "10.0.0.1", port: "6", connection: "10.0.0.1:6")
        let subscription = try get()
        #expect(throws: ClientMetricsManager.Rejection(code: .throttlingQuotaExceeded)) {
            try manager.subscription(of: id, second, now: now)
        }
        manager.connectionClosed(client.connection)
        #expect(try manager.subscription(of: id, second, now: now) == subscription)
    }

    @Test func `a push replaces gauges and adds deltas, and metrics expire with their client`()
        throws
    {
        _ = try get()
        for value in [1.0, 2.0] {
            let bytes = OTLP.metric("gauge", value) + OTLP.metric("delta", value, temporality: 1)
            #expect(manager.store(try OTLP.decode(bytes), of: id, client) == 0)
        }
        #expect(
            manager.samples.map { "\($0.series.name) \($0.value)" }.sorted()
                == ["kafka_client_delta 3.0", "kafka_client_gauge 2.0"])
        manager.removeExpired(now: now + .seconds(59))
        #expect(manager.seriesCount == 2)
        manager.removeExpired(now: now + .seconds(60))
        #expect(manager.seriesCount == 0 && manager.samples.isEmpty)
    }

    @Test func `a client cannot displace other clients' series at the series limit`() throws {
        let other = UUID(high: 8, low: 8)
        let metrics = try OTLP.decode(OTLP.metric("a", 1) + OTLP.metric("b", 1))
        _ = (try get(), try get(other))
        #expect([id, other, id].map { manager.store(metrics, of: $0, client) } == [0, 1, 0])
        #expect(manager.samples.count == 3)
    }

    @Test func `the least recently used client instances are evicted at the instance limit`() throws
    {
        _ = try get()
        _ = manager.store(try OTLP.decode(OTLP.metric("a", 1)), of: id, client)
        for number in 1..<UInt64(ClientMetricsManager.instancesMax) {
            _ = try get(UUID(high: 1, low: number))
        }
        #expect(manager.seriesCount == 1)
        _ = try get(UUID(high: 2, low: 2))
        #expect(manager.seriesCount == 0)
        #expect(manager.instanceCount <= ClientMetricsManager.instancesMax)
    }
}

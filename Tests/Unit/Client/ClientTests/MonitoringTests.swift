import Bytes
import Model
import Observability
import Synchronization
import TestSupport
import Testing

@testable import ClientCore
@testable import ClientRuntime

/// A logger and metrics recorder that keeps everything that it receives.
private final class Recording: KafkaLogger, KafkaMetricsRecorder {
    let events = Mutex<[KafkaLogEvent]>([])
    private let calls = Mutex<[String]>([])

    func log(_ event: KafkaLogEvent) { events.withLock { $0.append(event) } }
    func incrementCounter(_ metric: KafkaMetric, by amount: Double) {
        add("\(metric.name)+\(amount)")
    }
    func setGauge(_ metric: KafkaMetric, to value: Double) { add("\(metric.name)=\(value)") }
    func removeGauge(_ metric: KafkaMetric) { add("remove \(metric.name)") }

    private func add(_ call: String) { calls.withLock { $0.append(call) } }
    func takeCalls() -> [String] { calls.withLock { exchange(&$0, with: []) } }
}

@Suite("Log events and metrics")
struct MonitoringTests {
    private static let t0 = TopicPartition("t", 0)
    private static let address = ServerAddress(host: "h", port: 9001)

    private let recording = Recording()

    private func makeMonitor() throws -> ClientMonitor {
        var instrumentation = Instrumentation()
        instrumentation.logger = recording
        instrumentation.metrics = recording
        return try #require(
            ClientMonitor(instrumentation, clientID: "c", role: "producer", group: nil))
    }

    private func makeProducer() throws -> ClientTestHarness {
        var harness = ClientTestHarness(
            .init(topics: ["t": [1]]), producer: ProducerConfiguration())
        _ = try harness.send("t", 0)
        try harness.advanceTime(by: .milliseconds(10))
        #expect(harness.events == [.connected(Self.address, failures: 0)])
        harness.events = []
        return harness
    }

    @Test func `a connection that is lost with a request in flight is reported with the retry`()
        throws
    {
        var harness = try makeProducer()
        harness.breakConnections(to: 1)
        try harness.run()
        #expect(harness.events.contains(.connectionFailed(Self.address, cause: "reset")))
        let cause = "connection to h:9001 closed: reset"
        #expect(
            harness.events.contains(
                .retrying(operation: "Produce", Self.t0, attempts: 1, cause: cause)))
    }

    @Test func `the loss of an idle connection is not reported as a failure`() throws {
        var harness = try makeProducer()
        try harness.respondToProduce()
        harness.breakConnections(to: 1)
        try harness.run()
        #expect(harness.events.first == .idleConnectionClosed(Self.address, cause: "reset"))
    }

    @Test func `closing a client with a request in flight reports no connection failure`() throws {
        var harness = try makeProducer()
        harness.core.close(now: harness.now)
        try harness.run()
        #expect(harness.events == [])
    }

    @Test func `a consumer reports its position reset, its fetch retries and its lag`() throws {
        var harness = ClientTestHarness(
            .init(topics: ["t": [1]]), consumer: ConsumerConfiguration())
        harness.core.assign([(Self.t0, .reset(.earliest))])
        try harness.run()
        try harness.respondToListOffsets(30)
        try harness.respondToFetch([])
        try harness.respondToFetch([], error: .notLeaderOrFollower)
        #expect(
            harness.events.suffix(2) == [
                .positionReset(Self.t0, to: 30, .earliest),
                .retrying(
                    operation: "Fetch", Self.t0, attempts: 1, cause: "NOT_LEADER_OR_FOLLOWER"),
            ])
        #expect(harness.core.statistics.lags == [Self.t0: 70])
    }

    @Test func `repeated connection failures are all counted but logged once per interval`() throws
    {
        var monitor = try makeMonitor()
        let failure = ClientEffect.report(.connectionFailed(Self.address, cause: "refused"))
        for _ in 0..<5 { monitor.observe(failure, now: .zero) }
        monitor.observe(failure, now: .zero + ClientMonitor.logInterval)
        let fields = [
            "address": "h:9001", "cause": "refused", "client_id": "c", "role": "producer",
        ]
        #expect(
            recording.events.withLock { $0.map(\.fields) }
                == [fields, fields.merging(["omitted": "4"]) { $1 }])
        monitor.publish(ClientStatistics(), isFinal: false)
        #expect(recording.takeCalls().contains("martlet_client_connection_failures_total+6.0"))
    }

    @Test func `a lost membership is logged every time`() throws {
        var monitor = try makeMonitor()
        for _ in 0..<3 { monitor.observe(.report(.notice(.leftGroup("g", .fenced))), now: .zero) }
        #expect(recording.events.withLock { $0.count { $0.name == "membershipLost" } } == 3)
    }

    @Test func `a retry that keeps failing is logged as a warning despite the rate limit`() throws {
        var monitor = try makeMonitor()
        for attempts in 1...20 {
            monitor.observe(
                .report(.retrying(operation: "Fetch", nil, attempts: attempts, cause: "c")),
                now: .zero)
        }
        #expect(recording.events.withLock { $0.map(\.level) } == [.info, .warning])
    }

    @Test func `the metrics publisher reports increments and removes missing gauges`() {
        var publisher = MetricsPublisher(recording)
        let (counter, gauge) = (KafkaMetric("c_total"), KafkaMetric("g"))
        publisher.publish([(counter, 5), (gauge, 2)])
        publisher.publish([(counter, 8), (gauge, 2)])
        publisher.publish([(counter, 8)])
        #expect(
            recording.takeCalls() == ["c_total+5.0", "g=2.0", "c_total+3.0", "g=2.0", "remove g"])
        // A lower total belongs to a counter that has restarted.
        publisher.publish([(counter, 1), (gauge, 4)])
        publisher.finish([(counter, 3), (gauge, 4)])
        #expect(recording.takeCalls() == ["c_total+1.0", "g=4.0", "c_total+2.0", "remove g"])
    }
}

import Configuration
import Testing

@Suite("Tiered storage settings of a topic")
struct TieringConfigurationTests {
    private let broker = BrokerSettings(fromFile: ["remote.log.storage.url": "file:///bucket"])

    private func problem(_ overrides: [String: String], broker: BrokerSettings? = nil) -> String? {
        let tiered = overrides.merging(["remote.storage.enable": "true"]) { first, _ in first }
        do {
            _ = try TopicConfiguration.check(all: tiered, broker: broker ?? self.broker)
            return nil
        } catch {
            return error.problems.first?.name
        }
    }

    @Test func `a topic can be tiered only if the node has tiered storage`() {
        #expect(problem([:]) == nil)
        #expect(problem([:], broker: BrokerSettings()) == "remote.storage.enable")
    }

    @Test(arguments: [
        (["cleanup.policy": "compact,delete"], "cleanup.policy"),
        (["retention.ms": "10", "local.retention.ms": "11"], "local.retention.ms"),
        (["retention.bytes": "10", "local.retention.bytes": "-1"], "local.retention.bytes"),
        (["remote.log.copy.disable": "true", "local.retention.ms": "1"], "local.retention.ms"),
        (["local.retention.ms": "10", "remote.copy.lag.ms": "11"], "remote.copy.lag.ms"),
    ])
    func `settings that contradict tiered storage are rejected`(
        overrides: [String: String], rejected: String
    ) {
        #expect(problem(overrides) == rejected)
    }

    @Test func `the local retention and the copy lag default to the limits that they refer to`() {
        let overrides = [
            "remote.storage.enable": "true", "retention.ms": "900", "remote.copy.lag.ms": "-1",
            "local.retention.bytes": "50",
        ]
        let tiering = TopicConfiguration(overrides: overrides, broker: broker).tiering
        #expect(tiering?.localRetention == .milliseconds(900))
        #expect(tiering?.copyLag == .milliseconds(900))
        #expect(tiering?.copyLagBytes == 50)
    }
}

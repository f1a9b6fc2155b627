import Model
import Testing
import TextFormats

@testable import Configuration

@Suite("Configuration fuzzing")
struct InvalidConfigurationInputTests {
    @Test func `random text as a node configuration is rejected without crashing`() {
        var random = PRNG(seed: 1)
        let letters = Array("ab=: \\\n\r\t#!u0019,.@[]/é")
        for _ in 0..<2000 {
            let text = String(
                (0..<random.nextInt(60)).map { _ in letters[random.nextInt(letters.count)] })
            guard let properties = try? Properties(parsing: text) else { continue }
            #expect(throws: InvalidConfiguration.self) {
                try NodeConfiguration.parse(properties, hostName: "here")
            }
        }
    }

    @Test func `arbitrary values for broker settings are accepted or rejected without crashing`()
        throws
    {
        let values = [
            "", " ", "0", "-1", "-2", "9223372036854775807", "2147483647", "99999999999999999999",
            "true",
            ",", ",,a", "a:b", "1:2,3:4", "[", "]", "[]:1", "://:", "A://:9", "A://[::1]:9",
            "A://h:99999",
            "1@h:9", "@", "1@", "*", "1e400", "nan", "0.5", "\u{1F600}", "PLAINTEXT://:9092",
        ]
        var accepted = 0
        var random = PRNG(seed: 2)
        for setting in SettingTables.broker {
            for value in values.shuffled(using: &random).prefix(3) {
                var properties = try Properties(parsing: NodeConfigurationTests.combined)
                properties[setting.name] = value
                do {
                    let node = try NodeConfiguration.parse(properties, hostName: "here")
                    touch(node, setting.name)
                    accepted += 1
                } catch {
                    #expect(error.problems.allSatisfy { !$0.allowed.isEmpty })
                }
            }
        }
        #expect(accepted > 100, "many of the values are valid for some setting")
    }

    /// Calls accessors that must not trap for any accepted configuration.
    private func touch(_ node: NodeConfiguration, _ name: String) {
        #expect(node.settings.resolve(name) != nil)
        _ = TopicConfiguration(overrides: [:], broker: node.settings)
        _ = (
            node.brokerSessionTimeout, node.httpListener, node.connectionsMaxIdle,
            node.flushStallTimeout
        )
        #expect(node.nodeID >= BrokerID(0))
        #expect(!node.logDirectories.isEmpty)
    }

    @Test func `arbitrary values for topic settings are accepted or rejected without crashing`() {
        let values = [
            "", "-1", "0", "9223372036854775807", "x", "compact", "delete,compact", "0.1",
        ]
        for setting in SettingTables.topic {
            for value in values {
                let overrides = [setting.name: value]
                guard
                    let accepted = try? TopicConfiguration.check(
                        all: overrides, broker: BrokerSettings())
                else { continue }
                let topic = TopicConfiguration(overrides: accepted, broker: BrokerSettings())
                #expect(topic.minInSyncReplicas >= 1)
                #expect(topic.segmentBytes > 0)
            }
        }
    }
}

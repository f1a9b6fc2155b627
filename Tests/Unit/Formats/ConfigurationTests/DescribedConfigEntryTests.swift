import Testing

@testable import Configuration

@Suite("DescribeConfigs entries")
struct DescribedConfigEntryTests {
    private func entry(_ name: String, in entries: [DescribedConfigEntry]) throws
        -> DescribedConfigEntry
    {
        try #require(entries.first { $0.name == name })
    }

    private func synonyms(_ name: String, in entries: [DescribedConfigEntry]) throws -> [String] {
        try entry(name, in: entries).synonyms.map { "\($0.source.rawValue):\($0.name)=\($0.value)" }
    }

    @Test func `DescribeConfigs derives broker.id from node.id`() throws {
        let entries = BrokerSettings(fromFile: ["node.id": "7"]).brokerEntries
        #expect(try entry("broker.id", in: entries).value == "7")
        #expect(try synonyms("broker.id", in: entries) == ["4:broker.id=7", "5:broker.id=-1"])
        #expect(try synonyms("node.id", in: entries) == ["4:node.id=7"])
    }

    @Test func `DescribeConfigs reports a topic override in its canonical form`() throws {
        let name = "min.cleanable.dirty.ratio"
        let entries = BrokerSettings(fromFile: [:]).topicEntries([name: "0", "preallocate": "TRUE"])
        #expect(try entry(name, in: entries).value == "0.0")
        #expect(try synonyms(name, in: entries).first == "1:\(name)=0.0")
        #expect(try entry("preallocate", in: entries).value == "true")
    }

    @Test(arguments: ["log.retention.ms", "log.roll.ms", "log.flush.interval.ms", "log.dirs"])
    func `an unset broker config has no value and no synonyms`(name: String) throws {
        let settings = BrokerSettings(fromFile: ["log.retention.hours": "2", "log.dir": "/d"])
        let found = try entry(name, in: settings.brokerEntries)
        #expect(found.value == nil && found.synonyms.isEmpty && found.source == .defaultConfig)
    }

    @Test func `a topic config lists synonyms only if the matching broker config is set`() throws {
        var settings = BrokerSettings(fromFile: ["log.retention.hours": "2"])
        #expect(try entry("retention.ms", in: settings.topicEntries([:])).value == "7200000")
        #expect(try synonyms("retention.ms", in: settings.topicEntries([:])) == [])
        #expect(try synonyms("remote.storage.enable", in: settings.topicEntries([:])) == [])
        #expect(
            try synonyms("cleanup.policy", in: settings.topicEntries([:])) == [
                "5:log.cleanup.policy=delete"
            ])
        _ = settings.replaceDynamic(clusterDefault: ["log.retention.ms": "9"], perBroker: [:])
        #expect(
            try synonyms("retention.ms", in: settings.topicEntries(["retention.ms": "5"])) == [
                "1:retention.ms=5", "3:log.retention.ms=9", "4:log.retention.hours=2",
                "5:log.retention.hours=168",
            ])
    }

    @Test func `describing the cluster-wide defaults omits per-broker overrides`() throws {
        var settings = BrokerSettings()
        _ = settings.replaceDynamic(
            clusterDefault: ["log.retention.ms": "9"], perBroker: ["log.retention.ms": "8"])
        let entries = settings.clusterDefaultEntries
        #expect(entries.map(\.value) == ["9"])
        #expect(try synonyms("log.retention.ms", in: entries) == ["3:log.retention.ms=9"])
    }

    @Test func `a listener-prefixed config lists the unprefixed config as a synonym`() throws {
        let name = "listener.name.outside.ssl.client.auth"
        let entries = BrokerSettings(fromFile: [name: "required"]).brokerEntries
        #expect(
            try synonyms(name, in: entries) == ["4:\(name)=required", "5:ssl.client.auth=none"])
    }

    @Test func `DescribeConfigs lists an unknown key as sensitive and read-only`() throws {
        var settings = BrokerSettings(fromFile: ["plugin.static": "1"])
        #expect(
            settings.replaceDynamic(clusterDefault: [:], perBroker: ["plugin.dynamic": "2"]).isEmpty
        )
        for (name, source) in [
            ("plugin.static", SettingSource.staticBroker), ("plugin.dynamic", .dynamicBroker),
        ] {
            let found = try entry(name, in: settings.brokerEntries)
            #expect(found.isSensitive && found.isReadOnly && found.source == source)
        }
    }

    @Test func `a client metrics config at its default value has no synonyms`() throws {
        #expect(try synonyms("interval.ms", in: DescribedConfigEntry.clientMetrics([:])) == [])
    }
}

extension BrokerSettings {
    fileprivate func topicEntries(_ overrides: [String: String]) -> [DescribedConfigEntry] {
        SettingTables.topic.compactMap { topicEntry(of: $0, overrides) }
    }
}

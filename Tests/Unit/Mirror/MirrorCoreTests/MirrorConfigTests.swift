import Configuration
import Controller
import InternalRecords
import Metadata
import MirrorCore
import Model
import TestSupport
import Testing

/// Tests of the topic configs that follow the source.
struct MirrorConfigTests {
    private static let orders = ConfigResource(.topic, "orders")

    private func source(own: [String: String] = [:], inherited: [String: String] = [:])
        -> SourceTopicConfigs
    {
        var configs = SourceTopicConfigs()
        (configs.values, configs.neededNames) = (own.merging(inherited) { $1 }, Set(own.keys))
        return configs
    }

    @Test func `an inherited config is set only if the destination has another default`() throws {
        var fixture = try MirrorFixture()
        fixture.broker = BrokerSettings(fromFile: ["message.max.bytes": "2000"])
        let defaults = ["max.message.bytes": "1048588", "segment.ms": "604800000", "vendor": "x"]
        try fixture.start(source(inherited: defaults))
        #expect(fixture.image.dictionary(of: Self.orders) == ["max.message.bytes": "1048588"])
    }

    @Test func `a client can change a followed config only after the failover`() throws {
        var fixture = try MirrorFixture(["mirror.topic.properties.exclude": "segment.*"])
        try fixture.start(source(own: ["cleanup.policy": "delete"]))
        func isAccepted(_ name: String, _ value: String?) -> Bool {
            let entry = ConfigAlteration.Entry(name, value == nil ? .delete : .set, value)
            let result = fixture.controller.alterConfigs(
                [ConfigAlteration(Self.orders, [entry])], validateOnly: true)
            return result.response.first?.error == nil
        }
        let cases: [(name: String, value: String?, isAccepted: Bool)] = [
            ("cleanup.policy", "compact", false), ("cleanup.policy", nil, false),
            ("max.message.bytes", "100", false), ("cleanup.policy", "delete", true),
            ("segment.ms", "1000", true), ("min.insync.replicas", "1", true),
        ]
        let wrong = cases.filter { isAccepted($0.name, $0.value) != $0.isAccepted }.map(\.name)
        #expect(wrong.isEmpty)
        try fixture.run(.stop)
        try fixture.submit(
            fixture.planner().advance(fixture.progress(.init(sharedEndOffset: 0, isAligned: true))))
        #expect(isAccepted("cleanup.policy", "compact"))
    }

    @Test func `a cut of a compacted topic applies the source's current cleanup policy`() throws {
        var fixture = try MirrorFixture()
        try fixture.start(source(own: ["cleanup.policy": "compact,delete"]))
        var compacted: [[Identifier]] = []
        for end: Int64 in [10, 20] {
            let (planner, cut) = (try fixture.planner(), try fixture.cut(at: end))
            compacted.append(planner.compactedTopics(in: cut))
            let current = source(own: ["cleanup.policy": "delete"])
            try fixture.submit(planner.cut(cut, applying: ["orders": current]))
        }
        #expect(compacted == [["orders"], []])
    }
}

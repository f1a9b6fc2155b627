import InternalRecords
import Metadata
import Model
import Testing

@testable import Groups

@Suite("Configured streams topology")
struct ConfiguredTopologyTests {
    typealias Topology = StreamsGroupTopologyValue

    private func plan(
        _ parts: [Topology.Part], _ topics: [(name: Identifier, partitions: Int32)]
    ) throws -> ConfiguredTopology {
        ConfiguredTopology(
            Topology(subtopologies: parts), try GroupCoordinatorFixture.image(topics))
    }

    @Test func `a subtopology has one task per partition of its largest input topic`() throws {
        let plan = try plan(
            [
                .init(subtopologyID: "1", sourceTopics: ["b"]),
                .init(
                    subtopologyID: "0", sourceTopics: ["a", "b"],
                    stateChangelogTopics: [.init(name: "c")]),
            ], [("a", 2), ("b", 5), ("c", 5)])
        #expect(plan.problem == nil)
        #expect(plan.subtopologies.map(\.id) == ["0", "1"])
        #expect(plan.subtopologies.map(\.taskCount) == [5, 5])
        #expect(plan.subtopologies.map(\.isStateful) == [true, false])
    }

    @Test func `the MISSING_SOURCE_TOPICS status message lists at most three topics`() throws {
        let plan = try plan(
            [.init(subtopologyID: "0", sourceTopics: ["e", "d", "c", "b", "a"])], [("e", 1)])
        #expect(
            plan.problem
                == StreamsStatus(
                    .missingSourceTopics,
                    "Source topics a, b, c and 1 additional topics are missing."))
        #expect(!plan.isReady)
        #expect(plan.validatedEpoch == -1)
    }

    @Test func `partition counts propagate through repartition topics in any subtopology order`()
        throws
    {
        // t ─► 2 ─► r1 ─► 0 ─► r2 ─► 1, and u ─► 0.
        let plan = try plan(
            [
                .init(
                    subtopologyID: "0", sourceTopics: ["u"], repartitionSinkTopics: ["r2"],
                    repartitionSourceTopics: [.init(name: "r1")]),
                .init(subtopologyID: "1", repartitionSourceTopics: [.init(name: "r2")]),
                .init(subtopologyID: "2", sourceTopics: ["t"], repartitionSinkTopics: ["r1"]),
            ], [("t", 6), ("u", 2)])
        #expect(plan.counts == ["r1": 6, "r2": 6])
        #expect(plan.missing.map(\.name) == ["r1", "r2"])
        #expect(plan.problem?.kind == .missingInternalTopics)
    }

    @Test func `the cycle of a foreign-key join gets the partition counts of its tables`() throws {
        let plan = try plan(
            [
                .init(
                    subtopologyID: "0", repartitionSinkTopics: ["last"],
                    repartitionSourceTopics: [.init(name: "groups")]),
                .init(
                    subtopologyID: "1", sourceTopics: ["left"],
                    repartitionSinkTopics: ["groups", "subscriptions"],
                    repartitionSourceTopics: [.init(name: "responses")],
                    copartitionGroups: [.init(sourceTopics: [0], repartitionSourceTopics: [0])]),
                .init(
                    subtopologyID: "2", sourceTopics: ["right"],
                    repartitionSinkTopics: ["responses"],
                    repartitionSourceTopics: [.init(name: "subscriptions")],
                    copartitionGroups: [.init(sourceTopics: [0], repartitionSourceTopics: [0])]),
                .init(subtopologyID: "3", repartitionSourceTopics: [.init(name: "last")]),
            ], [("left", 3), ("right", 5)])
        #expect(plan.counts == ["subscriptions": 5, "responses": 3, "groups": 3, "last": 3])
        #expect(plan.problem?.kind == .missingInternalTopics)
    }

    @Test func `a cycle without a source topic is reported as a missing source`() throws {
        let part = Topology.Part(
            subtopologyID: "0", repartitionSinkTopics: ["r"],
            repartitionSourceTopics: [.init(name: "r")])
        #expect(try plan([part], []).problem?.kind == .missingSourceTopics)
    }

    @Test func `a repartition topic that no subtopology writes is reported as a missing source`()
        throws
    {
        let plan = try plan(
            [.init(subtopologyID: "0", repartitionSourceTopics: [.init(name: "r")])], [])
        #expect(plan.problem?.kind == .missingSourceTopics)
    }

    @Test
    func `a repartition topic without a partition count inherits that of its copartitioned topic`()
        throws
    {
        func parts(fixed: Int32) -> [Topology.Part] {
            [
                .init(subtopologyID: "0", sourceTopics: ["t"], repartitionSinkTopics: ["r"]),
                .init(
                    subtopologyID: "1", sourceTopics: ["u"],
                    repartitionSourceTopics: [.init(name: "r", partitions: fixed)],
                    copartitionGroups: [.init(sourceTopics: [0], repartitionSourceTopics: [0])]),
            ]
        }
        let free = try plan(parts(fixed: 0), [("t", 2), ("u", 8)])
        #expect(free.counts == ["r": 8])
        let fixed = try plan(parts(fixed: 3), [("t", 2), ("u", 8)])
        #expect(fixed.problem?.kind == .incorrectlyPartitionedTopics)
        #expect(fixed.missing.isEmpty)
        #expect(try plan(parts(fixed: 8), [("t", 2), ("u", 8), ("r", 8)]).isReady)
    }

    @Test func `copartitioned source topics with different partition counts are rejected`() throws {
        let parts = [
            Topology.Part(
                subtopologyID: "0", sourceTopics: ["t", "u"],
                copartitionGroups: [.init(sourceTopics: [0, 1])])
        ]
        let plan = try plan(parts, [("t", 2), ("u", 3)])
        #expect(
            plan.problem?.detail
                == "Following topics do not have the same number of partitions: [{t=2, u=3}]")
    }

    @Test func `an existing internal topic with the wrong partition count is rejected`() throws {
        let plan = ConfiguredTopology(
            .counting, try GroupCoordinatorFixture.image([("t", 3), ("r", 3), ("c", 2)]))
        #expect(
            plan.problem?.detail
                == "Existing topic c has different number of partitions: expected 3, found 2")
    }

    @Test func `a missing internal topic gets the topology's replication factor and configs`()
        throws
    {
        let plan = try plan(
            [
                .init(
                    subtopologyID: "0", sourceTopics: ["t"],
                    stateChangelogTopics: [
                        .init(
                            name: "c", replicationFactor: 2,
                            topicConfigs: [.init(key: "cleanup.policy", value: "compact")]),
                        .init(name: "t"),
                    ])
            ], [("t", 4)])
        // A changelog that is also a source topic already exists, so it is not reported as missing.
        #expect(plan.missing.map(\.name) == ["c"])
        #expect(plan.missing.first?.partitionCount == 4)
        #expect(plan.missing.first?.replicationFactor == 2)
        #expect(plan.missing.first?.configs.map(\.value) == ["compact"])
    }

    @Test func `a topology that exceeds the task limit gets no tasks`() throws {
        let parts = (0..<1_001).map { Topology.Part(subtopologyID: "\($0)", sourceTopics: ["t"]) }
        let plan = try plan(parts, [("t", 100)])
        #expect(plan.problem?.kind == .incorrectlyPartitionedTopics)
        #expect(plan.subtopologies.isEmpty)
    }
}

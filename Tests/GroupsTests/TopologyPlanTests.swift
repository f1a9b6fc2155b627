import InternalRecords
import Metadata
import Model
import Testing

@testable import Groups

@Suite("What a topology makes of the topics that there are")
struct TopologyPlanTests {
    typealias Topology = StreamsGroupTopologyValue

    private func plan(
        _ parts: [Topology.Part], _ topics: [(name: Identifier, partitions: Int32)]
    ) throws -> TopologyPlan {
        TopologyPlan(Topology(subtopologies: parts), try Play.image(topics))
    }

    @Test func `has as many tasks as the largest topic that is read has partitions`() throws {
        let plan = try plan(
            [
                .init(subtopologyID: "1", sourceTopics: ["b"]),
                .init(
                    subtopologyID: "0", sourceTopics: ["a", "b"],
                    stateChangelogTopics: [.init(name: "c")]),
            ], [("a", 2), ("b", 5), ("c", 5)])
        #expect(plan.problem == nil)
        #expect(plan.parts.map(\.id) == ["0", "1"])
        #expect(plan.parts.map(\.taskCount) == [5, 5])
        #expect(plan.parts.map(\.isStateful) == [true, false])
    }

    @Test func `names up to three topics that are to be read and are not there`() throws {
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

    @Test func `follows repartition topics from part to part, in whatever order they come`() throws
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

    @Test func `cannot say how large a repartition topic is that nobody writes`() throws {
        let plan = try plan(
            [.init(subtopologyID: "0", repartitionSourceTopics: [.init(name: "r")])], [])
        #expect(plan.problem?.kind == .missingSourceTopics)
    }

    @Test func `gives copartitioned topics the same size`() throws {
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

    @Test func `refuses topics that are read together and differ`() throws {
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

    @Test func `refuses an internal topic of another size`() throws {
        let plan = TopologyPlan(.counting, try Play.image([("t", 3), ("r", 3), ("c", 2)]))
        #expect(
            plan.problem?.detail
                == "Existing topic c has different number of partitions: expected 3, found 2")
    }

    @Test func `makes a topic as the application wants it`() throws {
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
        // A changelog that is read anyway is there.
        #expect(plan.missing.map(\.name) == ["c"])
        #expect(plan.missing.first?.partitionCount == 4)
        #expect(plan.missing.first?.replicationFactor == 2)
        #expect(plan.missing.first?.configs.map(\.value) == ["compact"])
    }

    @Test func `shares out no more tasks than a coordinator can hold`() throws {
        let parts = (0..<1_001).map { Topology.Part(subtopologyID: "\($0)", sourceTopics: ["t"]) }
        let plan = try plan(parts, [("t", 100)])
        #expect(plan.problem?.kind == .incorrectlyPartitionedTopics)
        #expect(plan.parts.isEmpty)
    }
}

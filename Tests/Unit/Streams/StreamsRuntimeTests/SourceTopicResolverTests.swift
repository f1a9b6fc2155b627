import Serialization
import StreamsCore
import StreamsRuntime
import Testing

struct SourceTopicResolverTests {
    /// Returns the resolver of a sub-topology that reads `in.*`. If `isJoined`, these topics are copartitioned.
    private func makeResolver(_ partitionCounts: [String: Int], isJoined: Bool = false) throws
        -> SourceTopicResolver
    {
        var topology = Topology()
        try topology.addSource("source", topics: .pattern("in.*"), key: .string, value: .string)
        if isJoined { try topology.copartition(sources: ["source"]) }
        return try SourceTopicResolver(
            plan: TopologyPlan(topology, applicationID: "app"), partitionCounts: partitionCounts)
    }

    @Test func `tasks read a new matching topic only if it has at most one partition per task`()
        throws
    {
        let resolver = try makeResolver(["in1": 2, "in2": 1, "in3": 2, "in4": 3, "other": 1])
        let (topics, problems) = try resolver.inputTopics(declared: [0: ["in1"]])
        #expect(topics == [0: ["in1", "in2", "in3"]])
        #expect(problems.map { $0.hasPrefix("Topic in4 ") } == [true])
    }

    @Test func `a join reads a new matching topic only if its partition count is equal`() throws {
        let resolver = try makeResolver(["in1": 2, "in2": 1, "in3": 2], isJoined: true)
        let (topics, problems) = try resolver.inputTopics(declared: [0: ["in1"]])
        #expect(topics == [0: ["in1", "in3"]])
        #expect(problems.map { $0.hasSuffix("Create the topic with 2 partitions.") } == [true])
    }

    @Test(arguments: [(2, true, true), (2, false, true), (3, true, true), (3, false, false)])
    func `an instance declares the topics of its group unless an empty group needs more tasks`(
        newPartitions: Int, groupHasMembers: Bool, keepsTopics: Bool
    ) throws {
        let declared = try makeResolver(["in1": 2, "in2": newPartitions])
            .declaredTopics(groupTopics: [0: ["in1"]], groupHasMembers: groupHasMembers)
        #expect(declared == [0: keepsTopics ? ["in1"] : ["in1", "in2"]])
    }

    @Test(arguments: [[:], [0: ["in1", "in9"]]] as [[Int: [String]]])
    func `an instance declares all matching topics if its group is new or lists a deleted topic`(
        groupTopics: [Int: [String]]
    ) throws {
        let declared = try makeResolver(["in1": 2, "in2": 2])
            .declaredTopics(groupTopics: groupTopics, groupHasMembers: false)
        #expect(declared == [0: ["in1", "in2"]])
    }
}

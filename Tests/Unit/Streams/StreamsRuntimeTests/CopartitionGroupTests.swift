import Serialization
import StreamsCore
import StreamsRuntime
import Testing
import WireMessages

@Suite struct CopartitionGroupTests {
    /// Returns the groups that a heartbeat lists. In both texts, spaces separate groups and commas separate topics. The
    /// topic `rep` is a repartition topic.
    private func heartbeatGroups(declaring text: String) throws -> String {
        let declared = text.split(separator: " ").map { $0.split(separator: ",").map(String.init) }
        var topology = Topology()
        try topology.addRepartitionTopic("rep")
        for topic in Set(declared.joined()).sorted() {
            _ = try topology.addSource(
                "source-\(topic)", topics: [topic], key: Serde<String>.string,
                value: Serde<String>.string)
        }
        for topics in declared { try topology.copartition(sources: topics.map { "source-\($0)" }) }
        let part = try TopologyPlan(topology, applicationID: "app").merged
        let repartitions = part.repartitionSourceTopics.map(\.name)
        return try part.copartitionGroups.map { topics in
            let group = try StreamsGroupHeartbeatRequest.CopartitionGroup(
                topics, sources: part.sourceTopics, repartitions: repartitions)
            let names =
                group.sourceTopics.map { part.sourceTopics[Int($0)] }
                + group.repartitionSourceTopics.map { repartitions[Int($0)] }
            return names.joined(separator: ",")
        }.joined(separator: " ")
    }

    /// The expected groups are the results of Kafka Streams 4.3. The topics `a` and `q` share a hash bucket.
    @Test(arguments: [
        ("orders,payments", "payments,orders"), ("payments,orders", "payments,orders"),
        ("a,q", "a,q"), ("q,a", "q,a"), ("a", "a"), ("orders,rep,users", "orders,users,app-rep"),
        ("c,d a,b", "a,b c,d"), ("a,b b,c", "a,b,c"), ("a,b c,d b,c", "a,b,c c,d"),
    ])
    func `a heartbeat lists copartitioned topics in the order of Kafka Streams`(
        declared: String, expected: String
    ) throws {
        #expect(try heartbeatGroups(declaring: declared) == expected)
    }

    @Test func `copartition groups that share a repartition topic are merged`() throws {
        #expect(try heartbeatGroups(declaring: "a,rep c,d rep,c") == "c,d,a,app-rep")
    }
}

import ClientCore
import Model
import Records
import TestSupport
import Testing
import WireMessages

@Suite("Producer after a request timeout")
struct ProducerTimeoutTests {
    /// Each partition has enough batches to take all five in-flight requests of the broker.
    @Test func `all partitions of a broker share the requests that retry after a timeout`() throws {
        var (client, producer) = (ClientTestHarness.configuration, ProducerConfiguration())
        client.requestTimeout = .seconds(5)
        producer.batchBytes = 100
        var cluster = ClientTestHarness.Cluster()
        cluster.topics["t"] = [1, 1]
        var harness = ClientTestHarness(cluster, configuration: client, producer: producer)
        for index in Int32(0)..<20 {
            _ = try harness.send("t", index % 2, value: String(repeating: "x", count: 60))
        }
        try harness.advanceTime(by: .seconds(2))
        for _ in 0..<4 {
            let partitionCounts = try harness.pendingRequests.map { try harness.batches($0).count }
            #expect(partitionCounts == [2, 2, 2, 2, 2])
            harness.pendingRequests = []
            try harness.advanceTime(by: .milliseconds(5_500))
        }
    }

    /// A broker responds in order, so a Metadata request behind a Produce request times out with that request.
    @Test func `the producer finds a new leader while Produce requests time out on all brokers`()
        throws
    {
        var (client, producer) = (ClientTestHarness.configuration, ProducerConfiguration())
        client.requestTimeout = .seconds(5)
        producer.deliveryTimeout = .seconds(120)
        var cluster = ClientTestHarness.Cluster()
        cluster.topics["t"] = [1, 2, 3]
        cluster.unreachable = [3]
        var harness = ClientTestHarness(cluster, configuration: client, producer: producer)
        for partition in Int32(0)..<3 { _ = try harness.send("t", partition, value: "x") }
        try harness.advanceTime(by: .seconds(22))
        harness.cluster.topics["t"] = [1, 2, 1]
        harness.cluster.epochs[TopicPartition("t", 2)] = LeaderEpoch(1)
        let earlierCount = harness.pendingRequests.count
        try harness.advanceTime(by: .seconds(6))
        let partitions = try harness.pendingRequests.dropFirst(earlierCount).flatMap {
            try $0.request(ProduceRequest.self).topicData.flatMap(\.partitionData).map(\.index)
        }
        #expect(partitions.contains(2))
    }

    @Test
    func `after a sequence gap, only the batches that were never sent get the new producer epoch`()
        throws
    {
        var harness = ProducerTests().makeHarness { $0.batchBytes = 100 }
        let value = String(repeating: "x", count: 60)
        for token in UInt64(1)...2 { _ = try harness.send("t", 0, value: value, token: token) }
        try harness.run()
        harness.breakConnections(to: 1)
        try harness.advanceTime(by: .seconds(1))
        try harness.respondToProduce(.outOfOrderSequenceNumber)
        _ = try harness.send("t", 0, value: value, token: 3)
        for (epoch, sequence) in [(0, 1), (1, 0)] as [(Int16, Int32)] {
            try harness.advanceTime(by: .milliseconds(300))
            let batches = try harness.pendingRequests.map { try harness.batches($0)[0].batch }
            #expect(batches.map(\.producerEpoch) == [epoch])
            #expect(batches.map(\.baseSequence) == [sequence])
            try harness.respondToProduce(epoch == 0 ? .outOfOrderSequenceNumber : .none)
        }
        #expect(harness.deliveries.last?.outcome == .written(baseOffset: 0, appendTime: .none))
    }
}

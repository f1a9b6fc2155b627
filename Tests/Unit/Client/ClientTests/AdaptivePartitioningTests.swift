import Bytes
import ClientCore
import Model
import Records
import TestSupport
import Testing

@Suite("Adaptive partitioning")
struct AdaptivePartitioningTests {
    /// Sends 200 records that each fill a batch, while the leader of partition 1 never responds. Returns the number of
    /// records that the leader of partition 0 has acknowledged.
    private func deliveredCount(key: String? = nil, _ change: (inout ProducerConfiguration) -> Void)
        throws -> Int
    {
        var configuration = ProducerConfiguration()
        configuration.batchBytes = 1
        change(&configuration)
        var harness = ClientTestHarness(.init(topics: ["t": [1, 2]]), producer: configuration)
        harness.cluster.hanging = [2]
        for _ in 0..<200 {
            _ = try harness.send("t", nil, key: key)
            try harness.advanceTime(by: .milliseconds(2))
            while !harness.pendingRequests.isEmpty { try harness.respondToProduce() }
        }
        return harness.deliveries.count
    }

    @Test func `records without a key mostly avoid a broker whose queue grows`() throws {
        #expect((170..<196).contains(try deliveredCount { _ in }))
    }

    @Test func `records without a key are spread evenly if adaptive partitioning is disabled`()
        throws
    {
        #expect(try deliveredCount { $0.partitionsAdaptively = false } == 100)
    }

    @Test func `a broker receives no more records once it has exceeded the availability timeout`()
        throws
    {
        #expect(try deliveredCount { $0.partitionAvailabilityTimeout = .milliseconds(1) } == 199)
    }

    @Test func `records with one key are spread only if the partitioner ignores keys`() throws {
        #expect([0, 200].contains(try deliveredCount(key: "k") { _ in }))
        #expect(
            (170..<196).contains(try deliveredCount(key: "k") { $0.partitionerIgnoresKeys = true }))
    }
}

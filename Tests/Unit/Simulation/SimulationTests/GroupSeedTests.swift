import InvariantChecking
import Model
import SimulatedIO
import TestSupport
import Testing

@testable import Simulation

@Suite("Consumer group seeds")
struct GroupSeedTests {
    @Test(arguments: ConsumerGroupScenario.Kind.allCases)
    func `a consumer group simulation violates no invariant with any rebalance protocol`(
        kind: ConsumerGroupScenario.Kind
    ) {
        let run = ConsumerGroupScenario(seed: 1, kind)
        run.execute()
        run.cluster.expectNoViolation()
        #expect(run.history.commitCount > 20 || kind == .streams)
        #expect(run.history.assignmentCount > 6)
    }

    @Test(arguments: 2..<6) func `a streams group simulation violates no invariant`(seed: UInt64) {
        let run = ConsumerGroupScenario(seed: seed, .streams)
        run.execute()
        run.cluster.expectNoViolation()
        #expect(run.history.assignmentCount > 12)
    }

    @Test func `a consumer group simulation produces the same trace for the same seed`() {
        let first = ConsumerGroupScenario(seed: 3)
        first.execute()
        let again = ConsumerGroupScenario(seed: 3, recordsTimeline: false)
        again.execute()
        #expect(first.cluster.time.trace == again.cluster.time.trace)
    }

    @Test
    func `the group checker detects duplicate owners, lost offset commits and skipped records`() {
        let cluster = SimulatedCluster(seed: 1)
        var violated: [Invariant] = []
        let history = GroupHistory(cluster.timeline) { rule, _ in violated.append(rule) }
        let topicPartition = TopicPartition("t", 0)
        history.assigned([topicPartition], to: 1)
        history.read(topicPartition, from: 0, to: 10, by: 1)
        history.committed([topicPartition: 8])
        #expect(violated.isEmpty)
        history.assigned([topicPartition], to: 2)
        #expect(violated == [.partitionOwnershipIsExclusive])
        history.read(topicPartition, from: 7, to: 9, by: 2)
        #expect(violated == [.partitionOwnershipIsExclusive, .groupCommitsAreKept])
        history.released([topicPartition], by: 2)
        history.assigned([topicPartition], to: 3)
        history.read(topicPartition, from: 11, to: 12, by: 3)
        #expect(violated.count == 3)
        history.read(topicPartition, from: 12, to: 13, by: 2)
        #expect(violated.count == 4)
    }
}

import InvariantChecking
import Metadata
import Model
import SimulatedIO
import Testing

@testable import Simulation

@Suite("Share state outage")
struct ShareStateOutageTests {
    private final class DeliveredRecords: @unchecked Sendable {
        // SAFETY: The whole simulation runs on a single thread.
        var records: Set<String> = []
    }

    /// The outage lasts ten times as long as the acquisition lock. The member's requests fail repeatedly during that
    /// time, and each failed request counts as a delivery of the records that it acquired.
    @Test func `a share group archives no undelivered record while its state cannot be persisted`()
        throws
    {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.settings = [
            "group.share.min.record.lock.duration.ms=1000",
            "group.share.record.lock.duration.ms=1000", "group.share.delivery.count.limit=2",
        ]
        let fixture = ScenarioFixture(295, plan)
        let (cluster, workload) = (fixture.cluster, fixture.workload)
        let admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
        admin.configure("g", "share.auto.offset.reset", "earliest", isGroup: true)
        #expect(cluster.time.advance(atMost: .seconds(5)) { admin.isIdle })
        cluster.time.advance(.seconds(5))
        let seen = DeliveredRecords()
        let member = SimulatedShareConsumer(
            on: cluster.makeClient(), number: 0, group: "g", topic: workload.topic,
            lockDuration: .seconds(1), timeline: cluster.timeline)
        member.acceptAllRecords()
        member.onRecord = { _, topicPartition, offset in
            seen.records.insert("\(topicPartition)@\(offset.rawValue)")
        }
        member.start()
        #expect(cluster.time.advance(atMost: .seconds(10)) { !seen.records.isEmpty })
        // With only one replica left, writes to the share state topic fail.
        let leader = try fixture.leader()
        let others = cluster.nodes.filter { $0.role.isBroker && $0 !== leader }
        for other in others { other.kill() }
        cluster.time.advance(.seconds(10))
        fixture.finish()
        let promised = workload.partitions.flatMap { topicPartition in
            workload.history.acknowledgedOffsets(of: topicPartition).map {
                "\(topicPartition)@\($0.rawValue)"
            }
        }
        #expect(promised.count > 100)
        _ = cluster.time.advance(atMost: .seconds(30)) { seen.records.isSuperset(of: promised) }
        #expect(Set(promised).subtracting(seen.records).sorted() == [])
    }
}

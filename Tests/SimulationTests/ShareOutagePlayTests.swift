import Metadata
import Model
import Testing

@testable import Simulation

@Suite("Share state outage")
struct ShareOutagePlayTests {
    private final class Seen: @unchecked Sendable {
        // SAFETY: The whole simulation runs on a single thread.
        var records: Set<String> = []
    }

    /// The outage lasts ten times as long as the acquisition lock. The member's requests fail repeatedly during that
    /// time, and each failed request counts as a delivery of the records that it acquired.
    @Test func `a share group archives no undelivered record while its state cannot be persisted`()
        throws
    {
        var plan = ClusterPlan.separate(controllers: 3, brokers: 3)
        plan.settings = [
            "group.share.min.record.lock.duration.ms=1000",
            "group.share.record.lock.duration.ms=1000", "group.share.delivery.count.limit=2",
        ]
        let stage = Stage(295, plan)
        let (cluster, workload) = (stage.cluster, stage.workload)
        let admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
        admin.configure("g", "share.auto.offset.reset", "earliest", isGroup: true)
        #expect(cluster.time.pass(atMost: .seconds(5)) { admin.isIdle })
        cluster.time.pass(.seconds(5))
        let seen = Seen()
        let member = SimulatedShareMember(
            on: cluster.makeClient(), number: 0, group: "g", topic: workload.topic,
            lock: .seconds(1), timeline: cluster.timeline)
        member.settleDown()
        member.onRecord = { _, place, offset in
            seen.records.insert("\(place)@\(offset.rawValue)")
        }
        member.start()
        #expect(cluster.time.pass(atMost: .seconds(10)) { !seen.records.isEmpty })
        // With only one replica left, writes to the share state topic fail.
        let leader = try stage.leader()
        let others = cluster.nodes.filter { $0.role.isBroker && $0 !== leader }
        for other in others { other.kill() }
        cluster.time.pass(.seconds(10))
        stage.finish()
        let promised = workload.partitions.flatMap { place in
            workload.history.promisedOffsets(of: place).map { "\(place)@\($0.rawValue)" }
        }
        #expect(promised.count > 100)
        _ = cluster.time.pass(atMost: .seconds(30)) { seen.records.isSuperset(of: promised) }
        #expect(Set(promised).subtracting(seen.records).sorted() == [])
    }
}

import InvariantChecking
import Model
import SimulatedIO
import Simulation
import Testing

@Suite("Failover under load")
struct FailoverTests {
    /// Starts a three-node cluster with two producers and runs it for one second.
    private func begin(
        _ seed: UInt64, settings: [String] = []
    ) -> (SimulatedCluster, Workload) {
        let cluster = SimulatedCluster(seed: seed, settings: settings)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(2)))
        let workload = Workload(on: cluster)
        #expect(workload.createTopic())
        workload.start(2)
        cluster.time.advance(.seconds(1))
        workload.history.resetLongestGap()
        return (cluster, workload)
    }

    private func end(_ cluster: SimulatedCluster, _ workload: Workload) {
        for node in cluster.nodes { node.start() }
        if !cluster.waitUntilAllServing(within: .seconds(10)) {
            let events = cluster.timeline.last(60).joined(separator: "\n  ")
            Issue.record("not all nodes serve; the last events:\n  \(events)")
        }
        #expect(workload.stop())
        workload.check()
        cluster.expectNoViolation()
        #expect(workload.history.failedCount == 0)
    }

    @Test(arguments: 1...3)
    func `produce requests resume within a second after a partition leader is killed`(node: Int) {
        let (cluster, workload) = begin(UInt64(100 + node))
        let before = workload.history.acknowledgedCount
        cluster[node].kill()
        cluster.time.advance(.seconds(3))
        #expect(workload.history.acknowledgedCount > before + 300)
        #expect(workload.history.longestGap < .seconds(1))
        end(cluster, workload)
    }

    @Test func `a new controller is elected within a second each time the active one is killed`() {
        let (cluster, workload) = begin(110)
        for _ in 0..<2 {
            let old = cluster.controller
            old?.kill()
            let isReplaced = cluster.time.advance(atMost: .seconds(1)) {
                cluster.controller != nil && cluster.controller !== old
            }
            #expect(isReplaced)
            old?.start()
            #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        }
        // The dead controller's partitions must fail over without waiting for the new controller's grace period.
        #expect(workload.history.longestGap < .milliseconds(650))
        end(cluster, workload)
    }

    @Test(arguments: 1...5)
    func `no acknowledged record is lost when all nodes lose power at once`(seed: UInt64) {
        let (cluster, workload) = begin(120 + seed)
        let before = workload.history.acknowledgedCount
        for node in cluster.nodes { node.losePower() }
        cluster.time.advance(.milliseconds(500))
        for node in cluster.nodes { node.start() }
        #expect(cluster.waitUntilAllServing(within: .seconds(10)))
        cluster.time.advance(.seconds(3))
        #expect(workload.history.acknowledgedCount > before)
        end(cluster, workload)
    }

    @Test(arguments: 1...5)
    func `no acknowledged record is lost when each node loses power during a write`(seed: UInt64) {
        let (cluster, workload) = begin(130 + seed)
        for node in cluster.nodes { node.losePower(afterOperations: cluster.randomInt(0...30)) }
        cluster.time.advance(.seconds(1))
        // A node may have stopped writing before its scheduled power loss, so cut its power now.
        for node in cluster.nodes { node.losePower() }
        end(cluster, workload)
    }

    @Test func `brokers keep acknowledging records with a very small request memory pool`() {
        let cluster = SimulatedCluster(
            seed: 160,
            settings: [
                "socket.request.max.bytes=2000", "queued.max.request.bytes=2000",
            ])
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(2)))
        let workload = Workload(on: cluster)
        #expect(workload.createTopic())
        workload.start(4)
        cluster.time.advance(.seconds(3))
        #expect(workload.history.acknowledgedCount > 300)
        end(cluster, workload)
    }

    @Test
    func `writes continue while a follower's disk hangs, and the follower rejoins after a restart`()
    {
        let (cluster, workload) = begin(140)
        let before = workload.history.acknowledgedCount
        cluster[3].disk.stall(for: .seconds(20))
        cluster.time.advance(.seconds(20))
        #expect(workload.history.acknowledgedCount > before + 500)
        end(cluster, workload)
    }

    @Test(arguments: ["log.flush.interval.messages=1", "log.flush.interval.ms=500"])
    func `the flush policy persists records that were acknowledged before an fsync`(policy: String)
    {
        let (cluster, workload) = begin(155, settings: ["log.flush.before.ack=false", policy])
        #expect(workload.stop())
        cluster.time.advance(.seconds(2))
        for node in cluster.nodes { node.losePower() }
        end(cluster, workload)
    }

    @Test(arguments: 1...3)
    func `a broker resumes writing without a restart when its full disk has space again`(node: Int)
    {
        let (cluster, workload) = begin(UInt64(160 + node))
        cluster[node].disk.isFull = true
        cluster.time.advance(.seconds(10))
        let events = cluster.time.eventCount
        cluster.time.advance(.seconds(20))
        // A broker with a full disk backs off instead of refetching data that it cannot store.
        #expect(cluster.time.eventCount - events < 60_000)
        #expect(cluster[node].isRunning)
        cluster[node].disk.isFull = false
        cluster.time.advance(.seconds(5))
        let before = workload.history.acknowledgedCount
        cluster.time.advance(.seconds(5))
        #expect(workload.history.acknowledgedCount > before + 500)
        end(cluster, workload)
    }

    @Test
    func `no acknowledged record is lost while all disks are full, and writes resume afterwards`() {
        let (cluster, workload) = begin(170)
        for node in cluster.nodes { node.disk.isFull = true }
        cluster.time.advance(.seconds(20))
        let before = workload.history.acknowledgedCount
        for node in cluster.nodes { node.disk.isFull = false }
        cluster.time.advance(.seconds(10))
        #expect(workload.history.acknowledgedCount > before)
        end(cluster, workload)
    }

    @Test func `isolating the active controller elects a new one without a split brain`() {
        let (cluster, workload) = begin(150)
        let old = cluster.controller
        for node in cluster.nodes where node !== old {
            if let old {
                cluster.cut(from: old, to: node)
                cluster.cut(from: node, to: old)
            }
        }
        let isReplaced = cluster.time.advance(atMost: .seconds(5)) {
            cluster.nodes.contains { $0 !== old && $0.isController }
        }
        #expect(isReplaced)
        cluster.heal()
        end(cluster, workload)
    }
}

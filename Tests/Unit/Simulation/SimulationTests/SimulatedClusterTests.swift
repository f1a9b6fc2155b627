import InvariantChecking
import Metadata
import Model
import SimulatedIO
import Simulation
import Testing

@Suite("Simulated cluster")
struct SimulatedClusterTests {
    @Test
    func `the simulation halts and reports a busy loop when the event rate exceeds its limit`() {
        let cluster = SimulatedCluster(seed: 1)
        cluster.time.eventsPerSecondMax = 1_000
        cluster.start()
        let before = cluster.time.now
        cluster.time.advance(.seconds(10))
        #expect(cluster.time.hasExceededEventLimit)
        #expect(cluster.time.now < before + .seconds(1))
    }

    @Test func `the checker reports a node that exits although its disk is healthy`() {
        let cluster = SimulatedCluster(seed: 1)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        cluster[1].disk.failsSyncs = true
        #expect(cluster.time.advance(atMost: .seconds(5)) { !cluster[1].isRunning })
        cluster.expectNoViolation()
        cluster[1].disk.recover()
        // Wipe the disk without marking it faulty, so that the node cannot start.
        cluster[1].disk.wipe()
        cluster[1].start()
        #expect(cluster.checker.violations.map(\.rule) == [.healthyNodesKeepRunning])
    }

    @Test(arguments: [false, true])
    func `a cluster with dedicated controllers works with a static or dynamic quorum`(inLog: Bool) {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.hasDynamicQuorum = inLog
        let cluster = SimulatedCluster(seed: 2, plan)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        let workload = Workload(on: cluster)
        #expect(workload.createTopic())
        workload.start(1)
        cluster.time.advance(.seconds(1))
        #expect(workload.stop())
        workload.check()
        cluster.expectNoViolation()
    }

    @Test(arguments: 1...3)
    func `a broker keeps serving when one of two log directories fails, and recovers on restart`(
        failing: Int
    ) {
        var plan = ClusterSpec.combined(3)
        plan.directoryCount = 2
        let cluster = SimulatedCluster(seed: 4, plan)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        let workload = Workload(on: cluster, partitionCount: 6)
        #expect(workload.createTopic())
        workload.start(1)
        cluster.time.advance(.seconds(1))
        #expect(cluster[failing].disk.paths.contains { $0.hasPrefix("/data2/orders-") })
        cluster[failing].disk.failingDirectories = ["/data2"]
        let isNoticed = cluster.time.advance(atMost: .seconds(5)) {
            cluster.checker.unhealthyReason != nil
        }
        #expect(isNoticed)
        #expect(cluster[failing].isServing)
        let before = workload.history.acknowledgedCount
        cluster.time.advance(.seconds(2))
        #expect(workload.history.acknowledgedCount > before)
        cluster[failing].disk.recover()
        cluster[failing].kill()
        cluster[failing].start()
        #expect(cluster.waitUntilAllServing(within: .seconds(10)))
        #expect(
            cluster.time.advance(atMost: .seconds(20)) { cluster.checker.unhealthyReason == nil })
        #expect(workload.stop())
        workload.check()
        cluster.expectNoViolation()
    }

    /// The broker must not recreate a failed log directory's replicas elsewhere, because they would exist twice once
    /// the directory recovers (docs/design/storage.md).
    @Test
    func `a broker restarts without a dead log directory and later recovers its replicas intact`() {
        var plan = ClusterSpec.combined(3)
        plan.directoryCount = 2
        let cluster = SimulatedCluster(seed: 4, plan)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        let workload = Workload(on: cluster, partitionCount: 6)
        #expect(workload.createTopic())
        workload.start(1)
        cluster.time.advance(.seconds(1))
        let node = cluster[2]
        let before = node.disk.paths.filter { $0.hasPrefix("/data2/orders-") }
        #expect(!before.isEmpty)
        node.disk.deadDirectories = ["/data2"]
        #expect(
            cluster.time.advance(atMost: .seconds(5)) { cluster.checker.unhealthyReason != nil })
        node.kill()
        node.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(10)))
        cluster.time.advance(.seconds(2))
        node.disk.recover()
        node.kill()
        node.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(10)))
        #expect(
            cluster.time.advance(atMost: .seconds(20)) { cluster.checker.unhealthyReason == nil })
        #expect(workload.stop())
        workload.check()
        cluster.expectNoViolation()
    }

    @Test
    func `a broker starts when a recovered directory has logs of a deleted and recreated topic`() {
        var plan = ClusterSpec.combined(3)
        plan.directoryCount = 2
        let cluster = SimulatedCluster(seed: 4, plan)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        let former = Workload(on: cluster, partitionCount: 6)
        #expect(former.createTopic())
        former.start(1)
        cluster.time.advance(.seconds(1))
        #expect(former.stop())
        let node = cluster[2]
        node.disk.deadDirectories = ["/data2"]
        #expect(
            cluster.time.advance(atMost: .seconds(5)) { cluster.checker.unhealthyReason != nil })
        former.admin.deleteTopic(former.topic)
        #expect(cluster.time.advance(atMost: .seconds(5)) { former.admin.isIdle })
        let next = Workload(on: cluster, partitionCount: 6)
        #expect(next.createTopic())
        next.start(1)
        cluster.time.advance(.seconds(1))
        node.disk.recover()
        node.kill()
        let places = node.disk.paths.compactMap { path in
            path.hasSuffix("/partition.metadata") ? path.split(separator: "/")[1] : nil
        }
        #expect(Set(places).count < places.count, "a partition has two logs")
        node.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(10)))
        #expect(
            cluster.time.advance(atMost: .seconds(20)) { cluster.checker.unhealthyReason == nil })
        #expect(next.stop())
        next.check()
        cluster.expectNoViolation()
    }

    /// Regression test that reproduces the failure of simulation seed 1798153944 with scripted faults.
    @Test
    func
        `a broker marks old logs in a recovered directory as stray if the replicas were recreated`()
    {
        var plan = ClusterSpec.combined(3)
        plan.directoryCount = 2
        let fixture = ScenarioFixture(4, plan)
        let node = fixture.cluster[2]
        node.disk.deadDirectories = ["/data2"]
        fixture.assignAll(inTurnTo: [1, 3], [1, 3, 2])
        node.disk.recover()
        node.kill()
        fixture.finish()
        let strays = node.disk.paths.filter { $0.contains("-stray/") }
        #expect(!strays.isEmpty && strays.allSatisfy { $0.hasPrefix("/data2/") })
    }

    /// The replica's newer log is the only complete copy of the partition, and its log directory has failed.
    @Test func `a replica with only a stale log is not elected while its newer log is offline`()
        throws
    {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.directoryCount = 3
        let fixture = ScenarioFixture(4, plan)
        let (time, node) = (fixture.cluster.time, try fixture.leader())
        let others = fixture.cluster.nodes.filter { $0.role.isBroker && $0 !== node }
        let rest = others.map { Int($0.id.rawValue) }
        fixture.move(of: node, to: "/data2")
        node.disk.deadDirectories = ["/data2"]
        fixture.assignAll(inTurnTo: rest, rest + [Int(node.id.rawValue)])
        fixture.move(of: node, to: "/data3")
        #expect(fixture.waitUntilAllInSync(within: .seconds(5)))
        for other in others { other.kill() }
        #expect(
            time.advance(atMost: .seconds(5)) {
                fixture.state(of: fixture.topicPartition)?.isr == [node.id]
            })
        node.kill()
        node.disk.deadDirectories = ["/data3"]
        node.start()
        #expect(time.advance(atMost: .seconds(5)) { node.isServing })
        // Moving the old log to another directory must not make it count as current.
        fixture.move(of: node, to: "/data")
        fixture.workload.admin.electPreferredLeaders()
        #expect(
            !time.advance(atMost: .seconds(3)) {
                fixture.state(of: fixture.topicPartition)?.leader != nil
            })
        #expect(
            fixture.state(of: fixture.topicPartition)?.directory(on: node.id) != node.directoryID)
        #expect(!fixture.cluster.timeline.last(.max) { $0.contains("WaitsForDirectory") }.isEmpty)
        node.kill()
        node.disk.recover()
        fixture.finish()
    }

    /// The move cannot complete while the source log has a corrupt batch, but neither log directory goes offline.
    @Test func `moving a corrupt replica to another log directory completes after the repair`()
        throws
    {
        var plan = ClusterSpec.combined(3)
        plan.directoryCount = 2
        plan.settings = [
            "log.scrub.interval.ms=4000", "log.flush.offset.checkpoint.interval.ms=1000",
        ]
        let fixture = ScenarioFixture(6, plan, segmentBytes: 2_048)
        let (time, checker) = (fixture.cluster.time, fixture.cluster.checker)
        let node = try fixture.followerBroker()
        let batches = fixture.closedSegmentBatches(of: node, atLeast: 3)
        let batch = try #require(batches.dropFirst().first)
        #expect(node.disk.flipBit(3, ofByte: batch.bytes.lowerBound + 30, in: batch.path))
        checker.recordCorruption(of: fixture.topicPartition, on: node.id)
        let directory = batch.path.hasPrefix("/data2/") ? "/data" : "/data2"
        let admin = SimulatedAdmin(
            on: fixture.cluster.makeClient(), timeline: fixture.cluster.timeline)
        admin.move(fixture.topicPartition, of: node.id, to: directory)
        for _ in 0..<150 where checker.unrepairedCorruption(of: [fixture.topicPartition]) != nil {
            time.advance(.milliseconds(100))
        }
        let moved = "\(directory)/\(fixture.topicPartition)/"
        let isMoved = time.advance(atMost: .seconds(5)) {
            node.disk.paths.contains { $0.hasPrefix(moved) }
        }
        #expect(isMoved)
        #expect(
            !fixture.cluster.timeline.last(.max) { $0.contains("replicaMoveAwaitsRepair") }.isEmpty)
        #expect(fixture.cluster.timeline.last(.max) { $0.contains("logDirectoryFailed") }.isEmpty)
        fixture.finish()
    }

    /// The first scrub round begins after 30 seconds, and the rate limit makes the check of the first segment last
    /// about four seconds. The replica leaves its log directory during that check, and returns after the check.
    @Test func `scrubbing of a log directory continues after a replica leaves it during a check`()
        throws
    {
        var plan = ClusterSpec.combined(3)
        plan.directoryCount = 2
        plan.settings = [
            "log.scrub.interval.ms=30000", "log.scrub.io.max.bytes.per.second=512",
            "log.flush.offset.checkpoint.interval.ms=1000",
        ]
        let fixture = ScenarioFixture(6, plan, segmentBytes: 2_048, partitionCount: 1)
        let (time, checker) = (fixture.cluster.time, fixture.cluster.checker)
        let node = try fixture.leader()
        let path = try #require(fixture.closedSegmentBatches(of: node, atLeast: 1).first).path
        let (source, target) = path.hasPrefix("/data2/") ? ("/data2", "/data") : ("/data", "/data2")
        #expect(fixture.workload.stop())
        let startOfSimulation = VirtualTime(seed: 0).now
        time.advance(.seconds(31) - (time.now - startOfSimulation))
        fixture.move(of: node, to: target)
        time.advance(.seconds(10))
        fixture.move(of: node, to: source)
        let batch = try #require(fixture.closedSegmentBatches(of: node, atLeast: 1).first)
        #expect(node.disk.flipBit(3, ofByte: batch.bytes.lowerBound + 30, in: batch.path))
        checker.recordCorruption(of: fixture.topicPartition, on: node.id)
        for _ in 0..<90 where checker.unrepairedCorruption(of: [fixture.topicPartition]) != nil {
            time.advance(.seconds(1))
        }
        #expect(checker.unrepairedCorruption(of: [fixture.topicPartition]) == nil)
        fixture.finish()
    }

    /// The directory entries of the topic's files are still waiting for an fsync when the topic is deleted.
    @Test(arguments: 7...9)
    func `deleting a topic under load does not take a log directory offline`(seed: UInt64) {
        var plan = ClusterSpec.combined(3)
        plan.settings = ["auto.create.topics.enable=false"]
        let fixture = ScenarioFixture(seed, plan)
        let shortLived = Workload(
            on: fixture.cluster, topic: "doomed", partitionCount: 6,
            settings: [("internal.segment.bytes", "1024")])
        #expect(shortLived.createTopic())
        shortLived.start(2)
        let admin = SimulatedAdmin(
            on: fixture.cluster.makeClient(), timeline: fixture.cluster.timeline)
        fixture.cluster.time.advance(.milliseconds(700))
        admin.deleteTopic("doomed")
        fixture.cluster.time.advance(.seconds(2))
        shortLived.stopSending()
        #expect(fixture.cluster.timeline.last(.max) { $0.contains("logDirectoryFailed") }.isEmpty)
        fixture.finish()
    }

    @Test func `a cluster keeps working after a voter's disk is replaced and reformatted`() {
        var plan = ClusterSpec.combined(3)
        plan.hasDynamicQuorum = true
        let cluster = SimulatedCluster(seed: 3, plan)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        let workload = Workload(on: cluster)
        #expect(workload.createTopic())
        workload.start(1)
        cluster.time.advance(.seconds(1))
        let before = cluster[2].directoryID
        cluster[2].replaceDisk()
        #expect(cluster[2].directoryID != before)
        cluster[2].start()
        #expect(cluster.waitUntilAllServing(within: .seconds(20)))
        cluster.time.advance(.seconds(2))
        #expect(workload.stop())
        workload.check()
        cluster.expectNoViolation()
    }

    @Test func `a cluster keeps working when wall clocks are skewed or jump`() {
        let cluster = SimulatedCluster(seed: 4)
        cluster[1].clock.set(aheadBy: .seconds(3_600))
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        let workload = Workload(on: cluster)
        #expect(workload.createTopic())
        workload.start(1)
        cluster.time.advance(.seconds(1))
        cluster[2].clock.set(aheadBy: .seconds(-86_400))
        cluster.time.advance(.seconds(2))
        #expect(workload.stop())
        workload.check()
        cluster.expectNoViolation()
    }

    @Test
    func `a cluster keeps working with duplicate connection attempts, latency and packet loss`() {
        let cluster = SimulatedCluster(seed: 5)
        cluster.network.duplicateConnectionOneIn = 2
        for node in cluster.nodes {
            for other in cluster.nodes where other !== node {
                cluster.network.degrade(
                    from: node.host, to: other.host,
                    .init(extraDelay: .milliseconds(5), lossOneIn: 50))
            }
        }
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(20)))
        let workload = Workload(on: cluster)
        #expect(workload.createTopic())
        workload.start(1)
        cluster.time.advance(.seconds(3))
        cluster.network.breakSilently(at: cluster[1].host, to: cluster[2].host)
        cluster.time.advance(.seconds(3))
        cluster.heal()
        #expect(workload.stop())
        workload.check()
        cluster.expectNoViolation()
    }

    @Test
    func `the checker sees the cluster as unhealthy while a broker is down and healthy afterwards`()
    {
        let cluster = SimulatedCluster(seed: 6)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        #expect(Workload(on: cluster).createTopic())
        #expect(
            cluster.time.advance(atMost: .seconds(5)) { cluster.checker.unhealthyReason == nil })
        cluster[3].kill()
        #expect(
            cluster.time.advance(atMost: .seconds(5)) { cluster.checker.unhealthyReason != nil })
        cluster[3].start()
        #expect(
            cluster.time.advance(atMost: .seconds(5)) { cluster.checker.unhealthyReason == nil })
        cluster.expectNoViolation()
    }
}

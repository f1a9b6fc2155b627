import Bytes
import InvariantChecking
import Metadata
import Model
import Records
import SimulatedIO
import Simulation
import Testing

@Suite("Disk corruption")
struct DiskCorruptionTests {
    private func segment(of topicPartition: TopicPartition) -> String {
        "/data/\(topicPartition.topic)-\(topicPartition.partition)/00000000000000000000.log"
    }

    private let metadataSegment = "/data/__cluster_metadata-0/00000000000000000000.log"

    /// Advances time until a file has the same content on both nodes, up to the shorter length. Returns false on
    /// timeout.
    private func becomesEqual(
        _ path: String, on node: SimulatedNode, and other: SimulatedNode,
        in fixture: ScenarioFixture
    ) -> Bool {
        fixture.cluster.time.advance(atMost: .seconds(10)) {
            guard let one = node.disk.bytes(of: path), let two = other.disk.bytes(of: path) else {
                return false
            }
            // Compare only the common prefix, to exclude preallocated space and data that is not yet replicated.
            let common = min(one.count, two.count)
            return common > 0 && one[0..<common] == two[0..<common]
        }
    }

    @Test
    func `a follower truncates a torn write after a power loss and refetches it from the leader`()
        throws
    {
        var tornCount = 0
        // Only some power losses tear a write, so the test continues with further seeds until a write was torn.
        for seed in 1...40 as ClosedRange<UInt64> where seed <= 4 || tornCount == 0 {
            let fixture = ScenarioFixture(400 + seed)
            let node = try fixture.followerBroker()
            // Stall fsync, so that a random part of the last appends is lost when the power fails.
            node.disk.stall(for: .seconds(1))
            fixture.cluster.time.advance(.milliseconds(200))
            node.losePower()
            node.start()
            #expect(fixture.cluster.waitUntilAllServing(within: .seconds(10)))
            tornCount +=
                fixture.cluster.timeline.last(.max) { line in
                    line.contains("logRecovered") && !line.contains("bytesCutOff=0 ")
                }.count
            #expect(fixture.waitUntilAllInSync(within: .seconds(10)))
            fixture.finish()
        }
        #expect(tornCount > 0)
    }

    /// The arguments are the byte positions to corrupt in the first batch: in its length, CRC, record count and first
    /// record.
    @Test(arguments: [11, 17, 60, 70])
    func `a follower detects a flipped bit in its segment at startup and refetches the data`(
        byte: Int
    )
        throws
    {
        let fixture = ScenarioFixture(420 + UInt64(byte))
        let node = try fixture.followerBroker()
        let leader = try fixture.leader()
        let path = segment(of: fixture.topicPartition)
        let whole = try #require(node.disk.bytes(of: path))
        node.kill()
        #expect(node.disk.flipBit(3, ofByte: byte, in: path))
        #expect(node.disk.bytes(of: path) != whole)
        fixture.cluster.checker.exempt(node.id)
        node.start()
        #expect(fixture.cluster.waitUntilAllServing(within: .seconds(10)))
        #expect(becomesEqual(path, on: node, and: leader, in: fixture))
        // Kill the leader, so that the repaired replica may have to serve the data.
        leader.kill()
        #expect(fixture.acknowledgesMore(within: .seconds(10)))
        fixture.finish()
    }

    /// Without its manifest, the follower rebuilds the leader epochs from the intact batches. The new epoch then seems
    /// to begin after the corrupt batch, which contradicts the leader's copy of that batch.
    @Test func `a follower repairs a corrupt batch that is the first of its leader epoch`() throws {
        var plan = ClusterSpec.separate(controllers: 1, brokers: 3)
        plan.settings = ["log.flush.offset.checkpoint.interval.ms=500"]
        let fixture = ScenarioFixture(481, plan, partitionCount: 1)
        let former = try fixture.leader()
        former.kill()
        #expect(fixture.acknowledgesMore(within: .seconds(10)))
        former.start()
        fixture.cluster.time.advance(.seconds(3))
        let node = try fixture.followerBroker()
        let path = segment(of: fixture.topicPartition)
        node.kill()
        var batches = RecordBatchSequence(try #require(node.disk.bytes(of: path)))
        var position = 0
        while let batch = try batches.next(), batch.header.partitionLeaderEpoch == .zero {
            position += batch.sizeInBytes
        }
        fixture.cluster.checker.recordCorruption(of: fixture.topicPartition, on: node.id)
        for byte in 3...5 {
            #expect(
                node.disk.flipBit(3, ofByte: position + RecordBatchHeader.size + byte, in: path))
        }
        for name in [".martlet_manifest.deleted", "leader-epoch-checkpoint"] {
            node.disk.remove("/data/\(fixture.topicPartition)/\(name)")
        }
        node.start()
        fixture.cluster.time.advance(.seconds(3))
        try #require(
            fixture.cluster.checker.unrepairedCorruption(of: [fixture.topicPartition]) == nil)
        fixture.finish()
    }

    /// The test flips a bit in one of the leader's closed segments. A broker must not keep leading a partition that it
    /// cannot read.
    @Test(arguments: [1, 2, 3])
    func `a leader with a corrupt segment resigns and repairs the segment`(seed: UInt64) throws {
        var plan = ClusterSpec.combined(3)
        plan.settings = [
            "log.roll.ms=500", "log.flush.offset.checkpoint.interval.ms=500",
            "log.scrub.interval.ms=2000",
        ]
        let fixture = ScenarioFixture(490 + seed, plan)
        let leader = try fixture.leader()
        let path = segment(of: fixture.topicPartition)
        // Wait until the first segment is closed and below the recovery point.
        fixture.cluster.time.advance(.seconds(4))
        let whole = try #require(leader.disk.bytes(of: path))
        fixture.cluster.checker.exempt(leader.id)
        #expect(leader.disk.flipBit(2, ofByte: whole.count / 2, in: path))
        let hasMoved = fixture.cluster.time.advance(atMost: .seconds(10)) {
            fixture.state(of: fixture.topicPartition)?.leader.map { $0 != leader.id } ?? false
        }
        #expect(hasMoved)
        let isFilled = fixture.cluster.time.advance(atMost: .seconds(10)) {
            leader.disk.bytes(of: path) == whole
        }
        #expect(isFilled)
        #expect(fixture.waitUntilAllInSync(within: .seconds(10)))
        #expect(fixture.acknowledgesMore(within: .seconds(5)))
        fixture.finish()
    }

    /// The test flips a bit in a segment file while the broker is running and serving the partition.
    @Test(arguments: [false, true])
    func `a running leader or follower repairs a flipped bit in a closed segment`(isLeader: Bool)
        throws
    {
        var plan = ClusterSpec.combined(3)
        plan.settings = [
            "log.scrub.interval.ms=1000",
            // Checkpoint often, because the corrupt batch must be below the recovery point.
            "log.flush.offset.checkpoint.interval.ms=1000",
        ]
        let fixture = ScenarioFixture(isLeader ? 471 : 470, plan, segmentBytes: 2_048)
        let (time, checker) = (fixture.cluster.time, fixture.cluster.checker)
        let node = isLeader ? try fixture.leader() : try fixture.followerBroker()
        let batches = fixture.closedSegmentBatches(of: node, atLeast: 4)
        let batch = try #require(batches.dropFirst(2).first)
        #expect(node.disk.flipBit(3, ofByte: batch.bytes.lowerBound + 30, in: batch.path))
        checker.recordCorruption(of: fixture.topicPartition, on: node.id)
        #expect(checker.unrepairedCorruption(of: [fixture.topicPartition]) != nil)
        for _ in 0..<50 where checker.unrepairedCorruption(of: [fixture.topicPartition]) != nil {
            time.advance(.milliseconds(100))
        }
        #expect(checker.unrepairedCorruption(of: [fixture.topicPartition]) == nil)
        #expect(node.isServing)
        fixture.finish()
    }

    /// The corruption hides the batch's last offset. The lagging followers must still be able to fetch the later
    /// batches of that segment, because they can take the leadership over only after they have rejoined the ISR.
    @Test(arguments: [1, 2, 3])
    func `a leader that is the only ISR member is repaired when its followers return`(
        seed: UInt64
    ) throws {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.settings = [
            "log.scrub.interval.ms=1000", "log.flush.offset.checkpoint.interval.ms=1000",
        ]
        let fixture = ScenarioFixture(
            510 + seed, plan, segmentBytes: 2_048, settings: [("min.insync.replicas", "1")])
        let (time, checker) = (fixture.cluster.time, fixture.cluster.checker)
        let leader = try fixture.leader()
        let others = fixture.cluster.nodes.filter { $0.role.isBroker && $0 !== leader }
        _ = fixture.closedSegmentBatches(of: leader, atLeast: 4)
        for other in others { other.kill() }
        // The leader continues alone and closes the segment in which the followers' logs end.
        time.advance(.seconds(4))
        #expect(fixture.state(of: fixture.topicPartition)?.isr == [leader.id])
        let batch = try #require(
            checker.repairableBatches(fixture.topicPartition, on: leader.id).last)
        let lastOffsetDelta = 23
        #expect(
            leader.disk.flipBit(
                3, ofByte: batch.bytes.lowerBound + lastOffsetDelta, in: batch.path))
        checker.recordCorruption(of: fixture.topicPartition, on: leader.id)
        // The scrubber finds the corruption while no other replica is available.
        time.advance(.seconds(4))
        for other in others { other.start() }
        try #require(fixture.waitUntilAllInSync(within: .seconds(40)))
        #expect(
            time.advance(atMost: .seconds(10)) {
                checker.unrepairedCorruption(of: [fixture.topicPartition]) == nil
            })
        fixture.finish()
    }

    /// Regression test for seed 4215. The high watermark cannot advance until a follower joins the ISR, and no follower
    /// can join until the corruption is repaired.
    @Test
    func `a leader that lost its high watermark checkpoint repairs corruption above the watermark`()
        throws
    {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.settings = [
            "replica.high.watermark.checkpoint.interval.ms=600000",
            // The third replica stays down, so the election must not wait long for it.
            "election.log.comparison.timeout.ms=1000",
            "log.flush.offset.checkpoint.interval.ms=1000",
        ]
        let fixture = ScenarioFixture(515, plan, segmentBytes: 2_048)
        let (time, checker) = (fixture.cluster.time, fixture.cluster.checker)
        let leader = try fixture.leader()
        let behind = try fixture.followerBroker()
        let third = try #require(
            fixture.cluster.nodes.first { $0.role.isBroker && $0 !== leader && $0 !== behind })
        _ = fixture.closedSegmentBatches(of: leader, atLeast: 4)
        behind.kill()
        time.advance(.seconds(4))
        let batch = try #require(
            checker.repairableBatches(fixture.topicPartition, on: leader.id).last)
        third.kill()
        time.advance(.seconds(1))
        leader.kill()
        let lastOffsetDelta = 23
        #expect(
            leader.disk.flipBit(
                3, ofByte: batch.bytes.lowerBound + lastOffsetDelta, in: batch.path))
        checker.recordCorruption(of: fixture.topicPartition, on: leader.id)
        leader.disk.remove("/data/replication-offset-checkpoint")
        leader.start()
        #expect(time.advance(atMost: .seconds(5)) { leader.isServing })
        behind.start()
        #expect(
            time.advance(atMost: .seconds(30)) {
                fixture.state(of: fixture.topicPartition)?.isr.count == 2
            })
        fixture.finish()
    }

    /// The scrub interval is long, so the repair cannot rely on the next scrubber pass.
    @Test func `a failed repair is retried as soon as a replica with the data comes back`() throws {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.settings = [
            "log.scrub.interval.ms=20000", "log.flush.offset.checkpoint.interval.ms=1000",
        ]
        let fixture = ScenarioFixture(
            520, plan, segmentBytes: 2_048, settings: [("min.insync.replicas", "1")])
        let (time, checker) = (fixture.cluster.time, fixture.cluster.checker)
        let leader = try fixture.leader()
        let others = fixture.cluster.nodes.filter { $0.role.isBroker && $0 !== leader }
        let batch = try #require(
            fixture.closedSegmentBatches(of: leader, atLeast: 4).dropFirst(2).first)
        for other in others { other.kill() }
        #expect(leader.disk.flipBit(3, ofByte: batch.bytes.lowerBound + 30, in: batch.path))
        checker.recordCorruption(of: fixture.topicPartition, on: leader.id)
        let isLeft = time.advance(atMost: .seconds(40)) {
            !fixture.cluster.timeline.last(.max) { $0.contains("segmentRepairFailed") }.isEmpty
        }
        try #require(isLeft)
        for other in others { other.start() }
        #expect(
            time.advance(atMost: .seconds(5)) {
                checker.unrepairedCorruption(of: [fixture.topicPartition]) == nil
            })
        fixture.finish()
    }

    /// Two replicas are eligible to lead: an ELR member and the last leader. The ELR member's disk loses fsynced data.
    @Test(arguments: [0, 700])
    func `an ELR member that lost fsynced data is not elected leader`(size: Int) throws {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.settings = ["log.flush.offset.checkpoint.interval.ms=1000"]
        let fixture = ScenarioFixture(480 + UInt64(size), plan)
        fixture.cluster.time.advance(.seconds(3))
        let (eligible, last, third) = try fixture.killAllReplicasLeaderLast()
        let path = segment(of: fixture.topicPartition)
        #expect(try #require(eligible.disk.bytes(of: path)).count > size)
        eligible.disk.resize(path, to: size)
        fixture.cluster.checker.exempt(eligible.id)
        fixture.expectWritesResumeOnly(with: last, after: [eligible, third])
        fixture.finish()
    }

    /// An entry in either the recovery point checkpoint or the high watermark checkpoint shows the broker that its log
    /// is missing.
    @Test(arguments: [
        "log.flush.offset.checkpoint.interval.ms", "replica.high.watermark.checkpoint.interval.ms",
    ])
    func `an ELR member whose log was deleted is not elected leader`(checkpoint: String) throws {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.settings = ["\(checkpoint)=1000"]
        let fixture = ScenarioFixture(485, plan)
        fixture.cluster.time.advance(.seconds(3))
        let (eligible, last, third) = try fixture.killAllReplicasLeaderLast()
        eligible.disk.remove(
            "/data/\(fixture.topicPartition.topic)-\(fixture.topicPartition.partition)")
        fixture.cluster.checker.exempt(eligible.id)
        fixture.expectWritesResumeOnly(with: last, after: [eligible, third])
        fixture.finish()
    }

    @Test(arguments: [70, 400, 900])
    func `a node with a flipped bit in its metadata log repairs it or refuses to start`(byte: Int)
        throws
    {
        let fixture = ScenarioFixture(430 + UInt64(byte))
        let node = try #require(fixture.cluster.nodes.first { !$0.isController })
        let controller = try #require(fixture.cluster.controller)
        node.kill()
        #expect(node.disk.flipBit(5, ofByte: byte, in: metadataSegment))
        node.start()
        let hasEnded = fixture.cluster.time.advance(atMost: .seconds(10)) {
            node.isServing || node.failure != nil
        }
        #expect(hasEnded)
        guard node.failure == nil else {
            #expect(node.failure?.contains("corrupt") == true)
            return
        }
        #expect(becomesEqual(metadataSegment, on: node, and: controller, in: fixture))
        // The lost records may exist on only one other voter, so the node votes again only after it has caught up.
        let hasAll = fixture.cluster.time.advance(atMost: .seconds(5)) {
            !node.disk.paths.contains("/data/martlet_forgotten")
        }
        #expect(hasAll)
        let logLines = fixture.cluster.timeline.last(.max) { line in
            line.contains("metadataLogDataLost") || line.contains("metadataLogRecovered")
        }
        #expect(logLines.count == 2)
        fixture.finish()
    }

    /// With a single controller, no other node has a copy of the records after the corrupt batch. A process test runs
    /// the command that the error message recommends.
    @Test(arguments: [false, true])
    func `a single controller refuses to start with a corrupt metadata log`(
        keepsVotersInLog: Bool
    ) throws {
        var plan = ClusterSpec.combined(1)
        plan.hasDynamicQuorum = keepsVotersInLog
        let cluster = SimulatedCluster(seed: 445, plan)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        cluster.time.advance(.seconds(5))
        let node = try #require(cluster.controller)
        node.kill()
        let whole = try #require(node.disk.bytes(of: metadataSegment))
        #expect(node.disk.flipBit(5, ofByte: whole.count / 2, in: metadataSegment))
        let damaged = node.disk.bytes(of: metadataSegment)
        for _ in 1...2 {
            node.start()
            #expect(cluster.time.advance(atMost: .seconds(10)) { node.failure != nil })
            #expect(node.failure?.contains("\(metadataSegment) is corrupt at byte") == true)
            #expect(node.disk.bytes(of: metadataSegment) == damaged)
        }
        #expect(node.failure?.contains("recover-quorum -c FILE --allow-data-loss") == true)
    }

    @Test
    func `a node refuses to start from a corrupt metadata snapshot but rejoins with an empty disk`()
        throws
    {
        var plan = ClusterSpec.combined(3)
        plan.hasDynamicQuorum = true
        plan.settings = ["metadata.log.max.snapshot.interval.ms=1000"]
        let fixture = ScenarioFixture(440, plan)
        let node = try #require(fixture.cluster.nodes.first { !$0.isController })
        let hasSnapshot = fixture.cluster.time.advance(atMost: .seconds(10)) {
            snapshots(of: node).count > 0
        }
        #expect(hasSnapshot)
        node.kill()
        let path = try #require(snapshots(of: node).last)
        let size = try #require(node.disk.bytes(of: path)?.count)
        #expect(node.disk.flipBit(0, ofByte: size / 2, in: path))
        node.start()
        let hasFailed = fixture.cluster.time.advance(atMost: .seconds(10)) { node.failure != nil }
        #expect(hasFailed)
        #expect(node.failure?.contains("\(path) is corrupt") == true)
        #expect(fixture.acknowledgesMore(within: .seconds(5)))
        // Apply the remedy that the error message recommends.
        node.replaceDisk()
        node.start()
        #expect(fixture.waitUntilAllInSync(within: .seconds(20)))
        fixture.finish()
    }

    private func snapshots(of node: SimulatedNode) -> [String] {
        node.disk.paths.filter {
            $0.hasPrefix("/data/__cluster_metadata-0/") && $0.hasSuffix(".checkpoint")
                && !$0.contains("00000000000000000000-")
        }
    }

    /// The indexes are truncated on all nodes at once, so no node can rely on another replica.
    @Test(arguments: [0, 3, 8])
    func `brokers rebuild truncated index files at startup`(size: Int) throws {
        let fixture = ScenarioFixture(450 + UInt64(size))
        for node in fixture.cluster.nodes { node.kill() }
        for node in fixture.cluster.nodes {
            for path in node.disk.paths where path.hasSuffix("index") {
                node.disk.resize(path, to: size)
            }
        }
        fixture.finish()
    }

    @Test func `brokers rebuild missing index files at startup`() throws {
        let fixture = ScenarioFixture(460)
        for node in fixture.cluster.nodes { node.kill() }
        for node in fixture.cluster.nodes {
            for path in node.disk.paths where path.hasSuffix("index") { node.disk.remove(path) }
        }
        fixture.finish()
    }
}

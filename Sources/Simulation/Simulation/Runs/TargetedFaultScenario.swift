internal import InvariantChecking
internal import LogStorage
internal import Model
internal import SimulatedIO

/// The simulation for one seed that scripts a sequence of faults which random fault injection rarely produces.
///
/// The seed selects the sequence, the affected nodes and the timing. Each step waits until the previous step has taken
/// effect. If a step has no effect, the seed fails, so a change to the broker cannot silently disable a sequence.
public final class TargetedFaultScenario {
    /// The sequences in the order of their seeds, starting at seed 1. Add new sequences at the end, so that the first
    /// seed of each sequence replays unchanged.
    private enum FaultSequence: String, CaseIterable {
        case lowerMinISR = "a replaced leader learns of a lower minimum ISR"
        case concurrentVoterChanges = "a voter change follows an uncommitted voter change"
        case slowReassignment = "a partition is reassigned to a paused broker"
        case staleRecoveryPoint = "compaction runs while checkpoints fail"
        case failedDirectory = "the directory of an eligible replica fails"
        case corruptLeader = "a consumer reads a corrupt batch of the leader"
        case recreatedTopic = "a topic is recreated while a broker is paused"
        case tornBatches = "a replica loses power while it writes large batches"
        case missingSegment = "a stopped replica loses a segment in the middle of its log"
        case unknownEpoch = "two brokers lead in turn without replicating"
        case deletionDuringMove = "records are deleted while a replica moves to another directory"
        case lostStartOffset = "the replicas of a topic that is not tiered lose their start offset"
    }

    /// The time within which each step of a sequence must take effect.
    private static let stepTimeout = Duration.seconds(60)
    /// The number of times that the sequence `recreatedTopic` creates its topic.
    private static let topicCreationCount = 4
    /// The number of power losses in the sequence `tornBatches`. The sequence needs many power losses, because only
    /// some power losses keep the header of a batch and lose the batch's records.
    private static let powerLossCount = 16
    /// The topic's `retention.bytes` in the test scenario `FaultSequence.lostStartOffset`.
    private static let retentionBytes = 8 << 10

    public let cluster: SimulatedCluster
    private let sequence: FaultSequence
    private let workload: Workload

    public init(seed: UInt64, recordsTimeline: Bool) {
        let sequences = FaultSequence.allCases
        sequence = sequences[Int((seed &- 1) % UInt64(sequences.count))]
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        var settings: [(name: String, value: String)] = []
        switch sequence {
        case .failedDirectory, .deletionDuringMove: plan.directoryCount = 2
        case .lowerMinISR: settings = [("min.insync.replicas", "3")]
        case .concurrentVoterChanges:
            plan = .combined(3)
            plan.hasDynamicQuorum = true
        case .slowReassignment: plan = .separate(controllers: 3, brokers: 4)
        case .staleRecoveryPoint:
            plan.settings = [
                "log.cleaner.backoff.ms=300", "log.cleaner.dedupe.buffer.size=4194304",
                "log.flush.offset.checkpoint.interval.ms=700",
            ]
            settings = [
                ("cleanup.policy", "compact"), ("internal.segment.bytes", "2048"),
                ("min.cleanable.dirty.ratio", "0.01"),
            ]
        case .corruptLeader, .missingSegment:
            plan.settings = ["log.flush.offset.checkpoint.interval.ms=500"]
            settings = [("internal.segment.bytes", "2048")]
        case .lostStartOffset:
            plan.settings = TieredCluster.brokerSettings
            settings = [
                ("internal.segment.bytes", "2048"), ("retention.bytes", "\(Self.retentionBytes)"),
            ]
        case .recreatedTopic, .tornBatches, .unknownEpoch: break
        }
        cluster = SimulatedCluster(seed: seed, plan)
        if sequence == .lostStartOffset {
            let store = SimulatedObjectStore(time: cluster.time, seed: seed)
            for node in cluster.nodes { node.objectStore = store }
        }
        workload = Workload(
            on: cluster, partitionCount: 1, settings: settings,
            keyCount: sequence == .staleRecoveryPoint ? 7 : nil,
            allowsRetention: [.deletionDuringMove, .lostStartOffset].contains(sequence),
            paddingBytes: sequence == .tornBatches ? 2_000 : 0)
        cluster.beginRun(recordsTimeline: recordsTimeline)
    }

    deinit { cluster.end() }

    var summary: String {
        "\(cluster.verdict), \(sequence.rawValue), \(cluster.time.eventCount) events in "
            + "\(cluster.timeline.elapsed) s, trace \(String(cluster.time.trace.hash, radix: 16))"
    }

    /// Runs the simulation until it completes or an invariant is violated.
    public func execute() {
        cluster.runScenario(
            workload, faultTime: .zero, faultIntervals: 0...0, begin: runSequence, injectFault: {},
            recover: { cluster.recoverAndCheck(workload) })
    }

    private func runSequence() {
        workload.start(1, every: .milliseconds(30))
        advance(milliseconds: 500...1_000)
        waitUntil("all replicas are in sync") { inSync.count == 3 }
        guard !cluster.time.isHalted else { return }
        switch sequence {
        case .failedDirectory: failDirectoryOfEligibleReplica()
        case .lowerMinISR: lowerMinISRWhileLeaderIsReplaced()
        case .concurrentVoterChanges: changeVotersConcurrently()
        case .slowReassignment: reassignToPausedBroker()
        case .staleRecoveryPoint: compactWhileCheckpointsFail()
        case .corruptLeader: readCorruptBatchOfLeader()
        case .recreatedTopic: recreateTopicWhileBrokerIsPaused()
        case .tornBatches: losePowerDuringLargeWrites()
        case .missingSegment: loseSegmentOfStoppedReplica()
        case .unknownEpoch: alternateLeadersWithoutReplication()
        case .deletionDuringMove: deleteRecordsDuringDirectoryMove()
        case .lostStartOffset: loseStartOffsetOfAllReplicas()
        }
    }

    // MARK: Sequences

    /// Tests that a replica stays assigned to its failed log directory (docs/design/storage.md). The directory fails
    /// while the ISR has its minimum size, so the replica joins the eligible leader replicas (ELR). When the ISR grows
    /// again, the replica leaves the ELR. Leaving the ELR must not change the replica's directory assignment.
    private func failDirectoryOfEligibleReplica() {
        var replicas = inSync
        let victim = replicas.remove(at: cluster.randomInt(0...2))
        let other = replicas[cluster.randomInt(0...1)]
        let directory = victim.directories[1]
        workload.admin.move(topicPartition, of: victim.id, to: directory)
        waitUntil("the replica is in \(directory)") { hasLog(on: victim, in: directory) }
        advance(milliseconds: 500...1_000)
        other.kill()
        waitUntil("the killed broker has left the ISR") { inSync.count == 2 }
        cluster.timeline.add("directory \(directory) of node \(victim.id.rawValue) is dead")
        victim.disk.deadDirectories = [directory]
        waitUntil("the offline replica has left the ISR") { inSync.count == 1 }
        other.start()
        waitUntil("the restarted broker has joined the ISR") { inSync.count == 2 }
        victim.kill()
        victim.start()
        waitUntil("the broker serves without the directory") { victim.isServing }
        advance(milliseconds: 200...1_000)
        victim.kill()
        victim.disk.recover()
    }

    /// Pauses a leader that has uncommitted records, lets another replica become the leader, and then lowers
    /// `min.insync.replicas`. When the old leader resumes, it learns of the new leader and of the lower minimum in one
    /// metadata update. The old leader must not commit its uncommitted records (docs/design/replication.md).
    private func lowerMinISRWhileLeaderIsReplaced() {
        var replicas = inSync
        let successor = replicas.remove(at: cluster.randomInt(0...1))
        workload.start(1, every: .milliseconds(60), kind: .acksOne)
        // A killed broker would not be elected until its log had been compared with the logs of the paused brokers.
        successor.pause()
        waitUntil("the paused follower has left the ISR") { inSync.count == 2 }
        advance(milliseconds: 200...500)
        for node in replicas { node.pause() }
        successor.resume()
        waitUntil("the eligible replica leads") { inSync.last === successor }
        workload.admin.configure(workload.topic, "min.insync.replicas", "2", through: successor.id)
        waitUntil("the minimum is lowered") { workload.admin.isIdle }
        for node in replicas { node.resume() }
        advance(milliseconds: 500...1_000)
    }

    /// Adds a voter, and requests that the quorum leader remove that voter again while the addition is still
    /// uncommitted (KIP-853).
    ///
    /// To keep the addition uncommitted, the scenario stalls the disks of two of the three voters: the leader and the
    /// added voter. The third voter must keep fetching, because the leader accepts a removal only if a majority of the
    /// remaining voters is active.
    private func changeVotersConcurrently() {
        guard let leader = cluster.controller else {
            return cluster.checker.report(.clusterRecovers, "the quorum has no leader")
        }
        let node = cluster.nodes.filter { $0 !== leader }[cluster.randomInt(0...1)]
        let (voter, admin) = (node.asVoter, workload.admin)
        cluster.checker.setVoterCount(cluster.nodes.count - 1)
        admin.removeVoter(voter)
        waitUntil("the voter is removed") { admin.isIdle }
        advance(milliseconds: 200...1_000)
        var appendingLeader: BrokerID?
        cluster.checker.onVoterSetAppended { appendingLeader = $0 }
        let stall = Duration.milliseconds(cluster.randomInt(1_000...3_000))
        for disk in [leader.disk, node.disk] { disk.stall(for: stall) }
        admin.addVoter(voter, waitsForCommit: false)
        waitUntil("the leader has appended the voter set") { appendingLeader != nil }
        guard let appendingLeader else { return }
        let secondAdmin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
        secondAdmin.removeVoter(voter, through: appendingLeader, attemptsMax: 5)
        waitUntil("both voter changes have ended") { admin.isIdle && secondAdmin.isIdle }
        admin.addVoter(voter)
        waitUntil("the voter is added") { admin.isIdle }
    }

    /// Replaces a replica with a paused broker. The reassignment must not complete before that broker has caught up
    /// (KIP-455).
    private func reassignToPausedBroker() {
        var target = inSync
        let added = cluster.nodes.filter { node in
            node.role.isBroker && !target.contains { $0 === node }
        }
        let removed = target.remove(at: cluster.randomInt(0...2))
        for node in added { node.pause() }
        workload.admin.assign((target + added).map(\.id), to: topicPartition)
        waitUntil("the reassignment has started") { workload.admin.isIdle }
        advance(milliseconds: 200...3_000)
        for node in added { node.resume() }
        waitUntil("the reassignment has completed") { !inSync.contains { $0 === removed } }
    }

    /// Tests that a broker compacts a log only below the checkpointed recovery point (docs/design/storage.md).
    ///
    /// The scenario makes every write of `recovery-point-offset-checkpoint` fail, so the checkpoint falls behind as the
    /// log grows. The scenario then kills the brokers.
    private func compactWhileCheckpointsFail() {
        advance(milliseconds: 1_000...2_000)
        let brokers = inSync
        let steps = FileReplacementFault.Step.allCases
        for node in brokers {
            let step = steps[cluster.randomInt(0...steps.count - 1)]
            cluster.timeline.add("node \(node.id.rawValue): \(step.rawValue) of checkpoints fails")
            node.disk.replacementFault = FileReplacementFault(
                step, of: "recovery-point-offset-checkpoint")
        }
        advance(milliseconds: 3_000...4_000)
        for node in brokers {
            node.kill()
            node.disk.recover()
        }
    }

    /// Flips a bit in a batch of the leader's log, and makes a consumer read that batch before the log scrubber finds
    /// the damage (docs/design/storage.md).
    ///
    /// Another replica then becomes the leader, and the damaged log is repaired. Finally, this method moves the
    /// leadership back to the original leader, so that the consumer reads the repaired batch at the end of the
    /// simulation.
    private func readCorruptBatchOfLeader() {
        let (leader, checker) = (inSync[2], cluster.checker)
        advance(milliseconds: 1_500...2_500)
        // A consumer reports a corrupt batch immediately only if no records precede that batch.
        guard let batch = checker.repairableBatches(topicPartition, on: leader.id).first else {
            return checker.report(.clusterRecovers, "the leader has no closed segment to corrupt")
        }
        let byte = cluster.randomInt(FaultInjector.firstCorruptibleByte...batch.bytes.count - 1)
        cluster.timeline.add("disk of node \(leader.id.rawValue) flips a bit of \(batch.path)")
        checker.recordCorruption(of: topicPartition, on: leader.id)
        leader.disk.flipBit(
            cluster.randomInt(0...7), ofByte: batch.bytes.lowerBound + byte, in: batch.path)
        workload.readAgain()
        waitUntil("another replica leads") { inSync.last !== leader }
        waitUntil("the batch is repaired") {
            checker.unrepairedCorruption(of: [topicPartition]) == nil
        }
        advance(milliseconds: 500...1_000)
        waitUntil("the repaired replica is in the ISR") { inSync.count == 3 }
        workload.admin.electPreferredLeaders()
        waitUntil("the repaired replica leads") { inSync.last === leader }
    }

    /// Deletes and recreates a topic while a broker is paused, so that the broker learns of both changes in one
    /// metadata update. One event loop may then open a new replica before another loop has removed the old log
    /// (KIP-516). The topic id determines the event loops, so the sequence recreates the topic several times.
    private func recreateTopicWhileBrokerIsPaused() {
        var brokers = inSync
        let paused = brokers.remove(at: cluster.randomInt(0...1))
        let (admin, running) = (workload.admin, brokers[0].id)
        for round in 0..<Self.topicCreationCount {
            let events = Workload(on: cluster, topic: "events", partitionCount: 4)
            if round > 0 {
                paused.pause()
                // The broker's pending metadata fetch must end first, or its response would contain only the deletion.
                advance(milliseconds: 600...900)
                admin.deleteTopic(events.topic, through: running)
                waitUntil("the topic is deleted") { admin.isIdle }
            }
            admin.createTopic(events.topic, partitionCount: events.partitionCount, through: running)
            waitUntil("the topic is created") { admin.isIdle }
            paused.resume()
            events.start(1, every: .milliseconds(20))
            advance(milliseconds: 300...600)
            events.stopSending()
            waitUntil("the records are acknowledged") { events.isIdle }
            events.check()
        }
    }

    /// Cuts the power of the preferred leader repeatedly while batches of several sectors are not durable. Log recovery
    /// must remove each torn batch. The same broker leads at the end, so the final read gets that broker's batches.
    ///
    /// Small appends reach the journal before their segment, so a power loss tears only a journal group. The second
    /// half of the sequence adds bursts that are too large for the journal, so that a power loss can tear the segment.
    private func losePowerDuringLargeWrites() {
        let victim = inSync[2]
        for index in 0..<Self.powerLossCount {
            if index == Self.powerLossCount / 2 {
                workload.start(1, every: .milliseconds(40), burstMax: 100)
            }
            victim.disk.stall(for: .milliseconds(100))
            advance(milliseconds: 60...90)
            victim.losePower()
            waitUntil("the broker has left the ISR") { inSync.count == 2 }
            victim.start()
            waitUntil("the broker has joined the ISR") { inSync.count == 3 }
        }
        workload.admin.electPreferredLeaders()
        waitUntil("the restarted broker leads") { inSync.last === victim }
    }

    /// Deletes a closed segment of a stopped follower, between two other segments. The follower must detect the gap at
    /// startup, and copy the missing records from another replica (decision 0300).
    private func loseSegmentOfStoppedReplica() {
        let (victim, checker) = (inSync[cluster.randomInt(0...1)], cluster.checker)
        advance(milliseconds: 5_000...6_000)
        let paths = Set(checker.repairableBatches(topicPartition, on: victim.id).map(\.path))
            .sorted()
        // The test is about to delete the second segment. The resulting gap must be in the middle of the log, so more
        // closed segments must follow.
        guard paths.count >= 4 else {
            return checker.report(
                .clusterRecovers, "the follower has fewer than four closed segments")
        }
        victim.kill()
        cluster.timeline.add("disk of node \(victim.id.rawValue) loses \(paths[1])")
        checker.recordCorruption(of: topicPartition, on: victim.id)
        victim.disk.remove(paths[1])
        victim.start()
        waitUntil("the segment is repaired") {
            checker.unrepairedCorruption(of: [topicPartition]) == nil
        }
    }

    /// Moves the leadership to a follower and back while the brokers cannot reach each other. The follower then has
    /// records of an epoch that the leader's log lacks, and must truncate all these records (KIP-279).
    private func alternateLeadersWithoutReplication() {
        let brokers = inSync
        workload.start(1, every: .milliseconds(20), kind: .acksOne)
        for source in brokers {
            for target in brokers where target !== source {
                cluster.cutBrokerPort(of: target, from: source)
            }
        }
        for leader in [brokers[cluster.randomInt(0...1)], brokers[2]] {
            advance(milliseconds: 200...300)
            let replicas = [leader] + brokers.filter { $0 !== leader }
            workload.admin.assign(replicas.map(\.id), to: topicPartition)
            waitUntil("the replicas are reordered") { workload.admin.isIdle }
            workload.admin.electPreferredLeaders()
            waitUntil("broker \(leader.id.rawValue) leads") { inSync.last === leader }
        }
        advance(milliseconds: 200...300)
        cluster.heal()
        advance(milliseconds: 1_000...2_000)
    }

    /// Throttles the move of a replica to another log directory, and deletes records that the future log has already
    /// copied. The deleted records must not return when the future log replaces the current log (decision 0350).
    private func deleteRecordsDuringDirectoryMove() {
        let (broker, admin) = (cluster.pick(inSync), workload.admin)
        let target = broker.directories[hasLog(on: broker, in: broker.directories[0]) ? 1 : 0]
        let throttle = "replica.alter.log.dirs.io.max.bytes.per.second"
        admin.configureCluster(throttle, "1")
        waitUntil("the throttle is set") { admin.isIdle }
        advance(milliseconds: 500...1_000)
        // The move will copy all current records immediately. The throttle takes effect only after the first chunk, and
        // this small log fits into one chunk.
        let copiedEnd = cluster.checker.committedEnd(of: topicPartition)
        admin.move(topicPartition, of: broker.id, to: target)
        waitUntil("the move has started") { admin.isIdle }
        advance(milliseconds: 200...500)
        var isDeleted = false
        workload.deleteRecords(of: topicPartition, upTo: copiedEnd) { isDeleted = true }
        waitUntil("the records are deleted during the move") {
            isDeleted && !hasLog(on: broker, in: target)
        }
        admin.configureCluster(throttle, "\(Int64.max)")
        waitUntil("the move has completed") { hasLog(on: broker, in: target) }
        advance(milliseconds: 200...500)
    }

    /// Tests that retention resumes after all replicas have lost their log start offset
    /// (docs/design/tiered-storage.md).
    ///
    /// The scenario waits until retention has deleted a segment. It then erases `log-start-offset-checkpoint` and each
    /// replica's manifest.
    ///
    /// The restarted brokers suspend retention, because the missing first records might be in tiered storage. The
    /// brokers must resume retention when they find that the partition has no remote segments.
    private func loseStartOffsetOfAllReplicas() {
        let (brokers, checker) = (inSync, cluster.checker)
        checker.setRetentionBytes(Self.retentionBytes, of: workload.topic)
        waitUntil("retention has deleted a segment") {
            checker.highestStart(of: topicPartition) > .zero
        }
        advance(milliseconds: 1_000...2_000)
        for node in brokers {
            node.kill()
            node.disk.writeBack()
            let manifests = node.paths(of: topicPartition, endingIn: PartitionLog.manifestName)
            for path in manifests { node.disk.resize(path, to: 0) }
            for path in node.disk.paths where path.hasSuffix("/log-start-offset-checkpoint") {
                node.disk.remove(path)
            }
        }
        let end = checker.committedEnd(of: topicPartition)
        for node in brokers { node.start() }
        waitUntil("retention has resumed") { checker.highestStart(of: topicPartition) > end }
    }

    // MARK: Steps

    private var topicPartition: TopicPartition { TopicPartition(workload.topic, 0) }

    /// The ISR members, with the leader last. Empty while the partition has no leader.
    private var inSync: [SimulatedNode] {
        cluster.checker.inSync(topicPartition).map { cluster[Int($0.rawValue)] }
    }

    /// Returns true if the partition's current log is in `directory`. A future log does not count.
    private func hasLog(on node: SimulatedNode, in directory: String) -> Bool {
        node.disk.paths.contains { $0.hasPrefix("\(directory)/\(topicPartition)/") }
    }

    private func advance(milliseconds range: ClosedRange<Int>) {
        cluster.time.advance(.milliseconds(cluster.randomInt(range)))
    }

    /// Advances time until `condition` holds. Reports a violation, which halts the simulation, if the step times out.
    private func waitUntil(_ expectation: String, _ condition: () -> Bool) {
        let holds = cluster.time.advance(atMost: Self.stepTimeout, until: condition)
        guard !holds, !cluster.time.isHalted else { return }
        cluster.checker.report(.clusterRecovers, "timed out waiting until \(expectation)")
    }
}

internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// The unclean election scenario of a randomized (swarm) simulation. The scenario elects a follower whose log is
/// incomplete. That follower is either still catching up, or copying the leader's compacted log again (decision 0350).
///
/// Such an election can lose acknowledged records, so the simulation's usual check for lost records would fail. To skip
/// that check, the scenario omits its topic from `SwarmPart.workloads`. Two other checks apply instead:
///
/// - The scenario checks that the followers' records from before the election are still on disk.
/// - The replication invariants check that the new leader keeps its own records.
final class UncleanElections: SwarmPart {
    private static let throttle = "replica.alter.log.dirs.io.max.bytes.per.second"
    private static let retentionBytes = 2_048
    private static let catchUpTimeout = Duration.seconds(10)

    private let cluster: SimulatedCluster
    private let selection: SwarmSelection
    private let workload: Workload
    /// The destination partitions of a cluster mirror. These partitions must end up with all their records even after
    /// an unclean election, because the mirror can copy lost records from the source cluster again.
    private let mirrored: [TopicPartition]
    private var partition: TopicPartition { workload.partitions[0] }
    private var checker: InvariantChecker { cluster.checker }

    /// Creates the unclean election test for one simulation run.
    ///
    /// Returns nil if the run leaves unclean elections to `TieredStorageWorkload`. That is the case if tiered storage
    /// is enabled, while compaction, retention and mirroring are all disabled.
    init?(on cluster: SimulatedCluster, _ selection: SwarmSelection, mirrored: [TopicPartition]) {
        let hasOtherTopics = selection.has(.compaction) || selection.has(.retention)
        guard !selection.has(.tiering) || hasOtherTopics || !mirrored.isEmpty else { return nil }
        var settings = [("internal.segment.bytes", "1024")]
        // Use a compacted topic in most runs, so that the test covers log rebuilds. A rebuild happens if the leader
        // removes a tombstone before the follower has fetched it.
        if selection.has(.compaction) || cluster.isChosen(oneIn: 2) {
            settings = RecordWorkloads.compaction()
        } else if selection.has(.retention) {
            settings.append(("retention.bytes", "\(Self.retentionBytes)"))
            cluster.checker.setRetentionBytes(Self.retentionBytes, of: "sessions")
        }
        (self.cluster, self.selection, self.mirrored) = (cluster, selection, mirrored)
        // Set `min.insync.replicas` to 1, so that the leader can commit records that both followers lack.
        workload = Workload(
            on: cluster, topic: "sessions", partitionCount: 1,
            settings: settings + [("min.insync.replicas", "1")], isVolatile: true, keyCount: 7)
    }

    func inject(_ fault: Fault) -> Bool {
        guard fault == .uncleanElection, workload.createTopic(), cluster.waitUntilHealthy() else {
            return false
        }
        let replicas = checker.inSync(partition).map { cluster[Int($0.rawValue)] }
        guard let leader = replicas.last else { return false }
        let followers = cluster.shuffled(Array(replicas.dropLast()))
        let (stale, other) = (followers[0], followers[1])
        if workload.isCompacted, cluster.isChosen(oneIn: 3) {
            // Try to elect a follower while it is rebuilding its log. A follower needs a rebuild if the leader has
            // compacted records before the follower could fetch them. Throttle the copying, so that it is still running
            // at the time of the election.
            workload.admin.configureCluster(Self.throttle, "100")
            leaveBehind([stale])
            stale.start()
            cluster.waitUntil("the follower's broker serves") { stale.isServing }
            cluster.wait(0...1_000)
        } else {
            leaveBehind(cluster.isChosen(oneIn: 4) ? [stale] : [stale, other])
            catchUpPartly(stale)
        }
        for broker in cluster.brokers where broker !== stale { broker.kill() }
        if selection.permits(.diskReplacement), cluster.isChosen(oneIn: 2) { leader.replaceDisk() }
        let losesPower = cluster.isChosen(oneIn: 2)
        // Collect the records that the followers have, all of which must survive the election. The former leader may
        // never return, so the followers may have the only copies.
        let survivors = checker.newestStoredRecords(
            of: partition, on: followers.map(\.id), losingPower: losesPower ? stale.id : nil)
        let isElected = elect(stale, afterPowerLoss: losesPower)
        for broker in cluster.brokers where broker !== leader { broker.start() }
        workload.admin.configureCluster(Self.throttle, "\(Int64.max)")
        cluster.waitUntil("the other follower is in sync") {
            checker.inSync(partition).contains(other.id)
        }
        write { cluster.wait(500...1_500) }
        // Check only the records of the workload's producer, which have numeric values. Skip the records of the
        // `TombstoneProducer`, because it deletes its keys and compaction may have removed these records.
        checker.checkStillStored(
            survivors.filter { ProduceConsumeHistory.Value($0.value) != nil }, of: partition,
            on: followers.map(\.id))
        cluster.waitUntilHealthy()
        return isElected
    }

    /// Writes, overwrites and deletes keys while `body` advances the time, and waits until all writes have completed.
    private func write(during body: () -> Void) {
        let tombstones = TombstoneProducer(on: cluster.makeClient(), topic: workload.topic)
        tombstones.start()
        workload.start(1, every: .milliseconds(110), burstMax: 3)
        body()
        tombstones.stop()
        workload.stopSending()
        cluster.waitUntil("the writes have completed") {
            tombstones.isIdle && workload.isIdle && workload.admin.isIdle
        }
    }

    /// Kills the followers one after another, each after it has replicated some records. The writes then continue for
    /// long enough that the leader compacts or deletes records that the followers have missed.
    private func leaveBehind(_ followers: [SimulatedNode]) {
        write {
            for follower in followers {
                cluster.wait(700...1_500)
                follower.kill()
            }
            cluster.wait(3_000...4_000)
        }
    }

    /// Starts a follower, and returns when the follower has fetched a random part of the records that it has missed.
    private func catchUpPartly(_ follower: SimulatedNode) {
        let start = checker.logEnd(of: partition, on: follower.id)
        let missed = Int(checker.committedEnd(of: partition) - start)
        let target = start + Int64(cluster.randomInt(0...max(0, missed * 2 / 3)))
        follower.start()
        _ = cluster.time.advance(atMost: Self.catchUpTimeout) {
            checker.logEnd(of: partition, on: follower.id) >= target
        }
    }

    /// Makes the out-of-date broker `stale` the leader of `partition`, and also of each partition in the list
    /// `mirrored`. All other brokers must be down. Returns true if at least one of these elections was unclean.
    private func elect(_ stale: SimulatedNode, afterPowerLoss: Bool) -> Bool {
        if afterPowerLoss {
            cluster.wait(0...500)
            stale.losePower()
            stale.start()
        }
        cluster.waitUntil("only the follower's broker serves") {
            stale.isServing
                && ([partition] + mirrored).allSatisfy {
                    checker.inSync($0).allSatisfy { $0 == stale.id }
                }
        }
        if selection.has(.directoryMoves) {
            workload.admin.move(partition, of: stale.id, to: cluster.pick(cluster.plan.directories))
        }
        return ([partition] + mirrored).map { elect(stale, in: $0) }.contains(true)
    }

    /// Elects `stale` as the partition's leader in an unclean election. Returns false if the partition's ISR is not
    /// empty, or if `stale` is not a replica of the partition.
    private func elect(_ stale: SimulatedNode, in partition: TopicPartition) -> Bool {
        guard checker.inSync(partition).isEmpty, checker.replicas(of: partition).contains(stale.id)
        else { return false }
        checker.allowUncleanElection(in: partition) { _ in }
        workload.admin.electUncleanLeader(of: partition, through: stale.id)
        return cluster.waitUntil("the elected replica leads \(partition)") {
            workload.admin.isIdle && checker.inSync(partition) == [stale.id]
        }
    }
}

internal import Model
internal import SimulatedIO

/// The part of a swarm run that elects a follower of a compacted topic uncleanly, while that follower is rebuilding its
/// log (decision 0350). The replication invariants check that the follower still has its records.
///
/// The topic is not among the run's `workloads`, because its replicas may serve different keys after the election.
final class ElectionDuringRebuild: SwarmPart {
    private static let throttle = "replica.alter.log.dirs.io.max.bytes.per.second"

    private let cluster: SimulatedCluster
    private let workload: Workload
    private var partition: TopicPartition { workload.partitions[0] }

    init(on cluster: SimulatedCluster) {
        self.cluster = cluster
        workload = Workload(
            on: cluster, topic: "sessions", partitionCount: 1,
            settings: RecordWorkloads.compaction())
    }

    func inject(_ fault: Fault) -> Bool {
        guard fault == .uncleanElection, workload.createTopic(), cluster.waitUntilHealthy(),
            let follower = leaveFollowerBehind()
        else { return false }
        follower.start()
        cluster.waitUntil("the follower's broker serves") { follower.isServing }
        cluster.wait(0...1_000)
        let isElected = elect(follower)
        cluster.healAllFaults()
        cluster.waitUntilHealthy()
        workload.admin.configureCluster(Self.throttle, "\(Int64.max)")
        write { cluster.wait(500...1_500) }
        return isElected
    }

    /// Writes and deletes keys while `body` advances the time, and waits until all writes have completed.
    private func write(during body: () -> Void) {
        let producer = TombstoneProducer(on: cluster.makeClient(), topic: workload.topic)
        producer.start()
        body()
        producer.stop()
        cluster.waitUntil("the writes have completed") { producer.isIdle && workload.admin.isIdle }
    }

    /// Kills a follower that has records, and lets the other replicas compact later records. Returns that follower.
    private func leaveFollowerBehind() -> SimulatedNode? {
        var follower: SimulatedNode?
        // The throttle keeps the follower's copy incomplete until the election.
        workload.admin.configureCluster(Self.throttle, "100")
        write {
            cluster.wait(1_000...2_000)
            let followers = cluster.checker.inSync(partition).dropLast()
            follower = cluster.brokers.first { followers.contains($0.id) }
            follower?.kill()
            cluster.wait(3_000...4_000)
        }
        return follower
    }

    /// Kills the other brokers, and elects `follower` unless it has joined the ISR. Returns true after an unclean
    /// election.
    private func elect(_ follower: SimulatedNode) -> Bool {
        for broker in cluster.brokers where broker !== follower { broker.kill() }
        let checker = cluster.checker
        cluster.waitUntil("the killed brokers have left the ISR") {
            checker.inSync(partition).allSatisfy { $0 == follower.id }
        }
        guard checker.inSync(partition).isEmpty else { return false }
        if cluster.isChosen(oneIn: 2) {
            follower.losePower()
            follower.start()
            cluster.waitUntil("the follower's broker serves again") { follower.isServing }
        }
        var isLeading = false
        checker.allowUncleanElection(in: partition) { _ in isLeading = true }
        workload.admin.electUncleanLeader(of: partition, through: follower.id)
        return cluster.waitUntil("the elected replica leads") { isLeading }
    }
}

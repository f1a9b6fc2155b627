internal import InvariantChecking
internal import Metadata
internal import Model
internal import SimulatedIO

/// Simulates an operator who changes the cluster during a randomized simulation. The operator moves replicas and
/// partition leaders, alters topics, and changes the KRaft voter set.
final class ClusterChanges: SwarmPart {
    /// The workload that changes the voter set. Nil if the run does not change voters.
    let voters: VoterChangeWorkload?

    private let cluster: SimulatedCluster
    private let selection: SwarmSelection
    private let partitions: [TopicPartition]
    private let operations: AdminWorkload
    private let admin: SimulatedAdmin
    /// A topic whose configs the run changes, and whose records are therefore not checked for durability. Nil if the
    /// run does not change topics.
    private let volatileTopic: Workload?

    /// Creates the simulated operator.
    ///
    /// - Parameters:
    ///   - guarded: The topic whose `min.insync.replicas` the operator changes.
    ///   - partitions: The partitions whose replicas and leaders the operator may move.
    init(
        on cluster: SimulatedCluster, _ selection: SwarmSelection, guarded: Workload,
        partitions: [TopicPartition]
    ) {
        self.cluster = cluster
        self.selection = selection
        self.partitions = partitions
        operations = AdminWorkload(
            on: cluster, tunable: "guesses", guarded: [guarded],
            moving: selection.has(.reassignment) ? partitions : [],
            movingBetweenDirectories: selection.has(.directoryMoves) ? partitions : [])
        operations.changesTopics = selection.has(.topicChanges)
        admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
        volatileTopic =
            selection.has(.topicChanges)
            ? Workload(on: cluster, topic: "guesses", partitionCount: 1, isVolatile: true) : nil
        voters = selection.has(.voterChanges) ? VoterChangeWorkload(on: cluster) : nil
    }

    var workloads: [Workload] { volatileTopic.map { [$0] } ?? [] }

    func start() {
        // Without a throttle, a move between log directories ends within milliseconds and rarely overlaps a fault.
        if selection.has(.directoryMoves), !cluster.isChosen(oneIn: 3) {
            let rate = selection.has(.largeRecords) ? 128 << 10 : 16 << 10
            admin.configureCluster("replica.alter.log.dirs.io.max.bytes.per.second", "\(rate)")
        }
        volatileTopic?.start(
            1, every: .milliseconds(180), kind: cluster.pick([.acksZero, .acksOne]))
    }

    func performRandomOperation() {
        operations.performRandomOperation()
        voters?.performRandomOperation()
        if selection.has(.directoryMoves), cluster.isChosen(oneIn: 4) { moveAllReplicas() }
    }

    /// Moves the replicas of a random broker into one of its log directories, as an operator does to empty a disk.
    private func moveAllReplicas() {
        guard admin.isIdle else { return }
        let (broker, target) = (
            cluster.pick(cluster.brokers), cluster.pick(cluster.plan.directories)
        )
        for partition in partitions { admin.move(partition, of: broker.id, to: target) }
    }

    /// Moves a partition's leadership without a broker failure. Only the old and the new leader learn of the move at
    /// once. The other brokers receive the metadata update late, so they keep sending transaction markers to the old
    /// leader for a while.
    func inject(_ fault: Fault) -> Bool {
        guard fault == .leaderMove, admin.isIdle else { return false }
        let partition = cluster.pick(partitions)
        let inSync = cluster.checker.inSync(partition)
        guard inSync.count == 3, let next = inSync.first, let leader = inSync.last else {
            return false
        }
        admin.assign(inSync, to: partition) { [self] in
            let delay = Duration.milliseconds(cluster.randomInt(50...1_500))
            for late in cluster.brokers where late.id != leader && late.id != next {
                cluster.delayMetadata(to: late, by: delay)
            }
            admin.electPreferredLeaders()
        }
        return true
    }

    func stop() { volatileTopic?.stopSending() }

    func isDone() -> Bool {
        voters?.finish() != false && operations.isIdle && admin.isIdle
            && volatileTopic?.isIdle != false
    }

    var usedFeatures: [Feature] {
        operations.usedFeatures.sorted { $0.rawValue < $1.rawValue }
            + (voters?.changeCount ?? 0 > 0 ? [.voterChanges] : [])
    }
}

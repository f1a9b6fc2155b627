internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// The admin workload that runs during fault injection. It creates, deletes and expands topics, changes configurations
/// and triggers preferred leader elections.
final class AdminWorkload {
    private let cluster: SimulatedCluster
    private let admin: SimulatedAdmin
    /// A topic without durability guarantees, whose configuration may change freely.
    private let tunable: Identifier
    /// Topics with durability guarantees. Their `min.insync.replicas` may change but never drops below 2.
    private let guarded: [Workload]
    /// The topic that receives DeleteRecords requests. Nil in most runs.
    private let trimmed: Workload?
    /// Partitions that are reassigned between brokers. Empty in most runs.
    private let moving: [TopicPartition]
    /// Partitions whose replicas move between log directories. Empty in most runs.
    private let movingBetweenDirectories: [TopicPartition]
    /// Enables the `lowerMinISRWhileLeaderIsPaused` scenario. False in most runs, and cleared once the scenario has
    /// started.
    var lowersMinISRWhileLeaderPaused = false
    /// If false, the workload only moves replicas and deletes records.
    var changesTopics = true
    /// The features for which the workload has requested at least one operation.
    private(set) var usedFeatures: Set<Feature> = []
    /// The end time of the current scripted scenario, which other operations would disturb.
    private var scenarioEnd = Instant.zero
    private let shortLivedTopics: ShortLivedTopics
    private var producerIDs: Set<Int64> = []

    init(
        on cluster: SimulatedCluster, tunable: Identifier, guarded: [Workload],
        trimmed: Workload? = nil,
        moving: [TopicPartition] = [],
        movingBetweenDirectories: [TopicPartition] = []
    ) {
        self.moving = moving
        self.movingBetweenDirectories = movingBetweenDirectories
        self.cluster = cluster
        self.tunable = tunable
        self.guarded = guarded
        self.trimmed = trimmed
        admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
        shortLivedTopics = ShortLivedTopics(on: cluster)
    }

    /// True if no admin operation is pending.
    var isIdle: Bool { admin.isIdle }

    /// True while a scripted scenario runs. Other faults are suspended during that time.
    var isScenarioRunning: Bool { cluster.time.now < scenarioEnd }

    /// Starts one random admin operation, unless the previous one is still pending.
    func performRandomOperation() {
        shortLivedTopics.writeToRandomPartition()
        guard isIdle, !isScenarioRunning else { return }
        if !moving.isEmpty, cluster.randomInt(0...3) == 0 { return reassign() }
        if !movingBetweenDirectories.isEmpty, cluster.randomInt(0...3) == 0 {
            return moveBetweenDirectories()
        }
        if let trimmed, cluster.randomInt(0...3) == 0 { return deleteRecords(of: trimmed) }
        if lowersMinISRWhileLeaderPaused, cluster.randomInt(0...5) == 0 {
            return lowerMinISRWhileLeaderIsPaused()
        }
        guard changesTopics else { return }
        usedFeatures.insert(.topicChanges)
        switch cluster.randomInt(0...17) {
        case 0, 1: create()
        case 2: remove()
        case 3: addPartitions()
        case 4: admin.electPreferredLeaders()
        case 5: admin.configure(tunable, "min.insync.replicas", "\(cluster.randomInt(1...3))")
        case 6:
            admin.configure(
                tunable, "flush.before.ack", cluster.randomInt(0...1) == 0 ? "true" : "false")
        case 7:
            admin.configure(
                tunable, "internal.segment.bytes", "\(cluster.randomInt(4...64) * 1_024)")
        case 8, 9:
            admin.configure(
                drawGuarded().topic, "min.insync.replicas", "\(cluster.randomInt(2...3))")
        case 10, 11, 12, 13: raiseMinISRWhileReplicaLags()
        case 14, 15, 16: recreateTopic()
        default: checkProducerIDIsUnique()
        }
    }

    private func drawGuarded() -> Workload { guarded[cluster.randomInt(0...guarded.count - 1)] }

    /// Runs a scenario in which a partition leader learns of two changes in the wrong order
    /// (docs/design/replication.md). First `min.insync.replicas` is raised, and then a lagging follower leaves the ISR.
    /// The scenario delays the leader's metadata updates, so that the leader sees the smaller ISR while it still uses
    /// the old `min.insync.replicas`.
    private func raiseMinISRWhileReplicaLags() {
        let workload = drawGuarded()
        let topic = workload.topic
        let brokers = cluster.nodes.filter(\.role.isBroker)
        // Skip a leader that is also the active controller, because its metadata cannot be delayed.
        let inSync = workload.partitions.lazy.map { [cluster] in cluster.checker.inSync($0) }
            .first { [cluster] in $0.count > 2 && $0.last != cluster.controller?.id }
        guard let inSync, let leader = brokers.first(where: { $0.id == inSync.last }),
            let lagging = brokers.first(where: { $0.id == inSync.first })
        else { return }
        cluster.cut(from: leader, to: lagging)
        let rise = Duration.milliseconds(cluster.randomInt(1_200...2_100))
        cluster.time.schedule(after: rise) { [self] in
            cluster.delayMetadata(to: leader, by: .milliseconds(cluster.randomInt(700...1_300)))
            admin.configure(topic, "min.insync.replicas", "3")
        }
        cluster.time.schedule(after: rise + .milliseconds(cluster.randomInt(1_000...2_500))) {
            [self] in
            admin.configure(topic, "min.insync.replicas", "2")
        }
    }

    /// Runs a scenario in which a paused partition leader learns two changes at once: it has lost its leadership, and
    /// `min.insync.replicas` has been lowered (docs/design/replication.md).
    ///
    /// 1. `min.insync.replicas` is set to 3, and one of the two followers is killed. The leader cannot commit new
    /// records.
    /// 2. The leader and the other follower are paused.
    /// 3. The killed follower restarts. As the only running replica, it becomes the new leader.
    /// 4. `min.insync.replicas` is lowered to 2.
    /// 5. The two paused brokers resume.
    private func lowerMinISRWhileLeaderIsPaused() {
        let workload = drawGuarded()
        let inSync = cluster.checker.inSync(workload.partitions[0]).map {
            cluster[Int($0.rawValue)]
        }
        guard inSync.count == 3 else { return }
        let (third, second, leader) = (inSync[0], inSync[1], inSync[2])
        let voters = cluster.nodes.filter(\.role.isController)
        guard voters.count(where: { $0 !== leader && $0 !== second }) > voters.count / 2 else {
            return
        }
        lowersMinISRWhileLeaderPaused = false
        scenarioEnd = cluster.time.now + .milliseconds(3_300)
        admin.configure(workload.topic, "min.insync.replicas", "3")
        cluster.time.schedule(after: .milliseconds(50)) { third.kill() }
        cluster.time.schedule(after: .milliseconds(600)) {
            leader.pause()
            second.pause()
            third.start()
        }
        cluster.time.schedule(after: .milliseconds(2_900)) { [admin] in
            admin.configure(workload.topic, "min.insync.replicas", "2")
        }
        cluster.time.schedule(after: .milliseconds(3_200)) {
            leader.resume()
            second.resume()
        }
    }

    /// Deletes records up to shortly before the committed end offset, so that some remain to be read.
    private func deleteRecords(of workload: Workload) {
        let topicPartition = workload.partitions[
            cluster.randomInt(0...workload.partitions.count - 1)]
        guard let leader = cluster.checker.leadership(of: topicPartition)?.node else { return }
        let end = cluster.checker.committedEnd(of: topicPartition)
        let offset = max(.zero, end - Int64(cluster.randomInt(10...200)))
        cluster.checker.allowDeletion(topicPartition, upTo: offset)
        admin.deleteRecords(of: topicPartition, upTo: offset, on: leader)
    }

    /// Requests a producer id from a random broker and checks that it is unique. The brokers' id blocks may come from
    /// different controllers.
    private func checkProducerIDIsUnique() {
        let brokers = cluster.nodes.filter(\.role.isBroker)
        let broker = brokers[cluster.randomInt(0...brokers.count - 1)].id
        admin.initProducerID(of: broker) { [self] id in
            guard !producerIDs.insert(id).inserted else { return }
            cluster.checker.report(
                .producerIDsAreUnique, "broker \(broker.rawValue) returned producer id \(id) twice")
        }
    }

    /// Reassigns a random partition to three random brokers.
    private func reassign() {
        let topicPartition = moving[cluster.randomInt(0...moving.count - 1)]
        var brokers = cluster.nodes.filter(\.role.isBroker).map(\.id)
        while brokers.count > 3 { brokers.remove(at: cluster.randomInt(0...brokers.count - 1)) }
        let first = brokers.remove(at: cluster.randomInt(0...brokers.count - 1))
        admin.assign([first] + brokers, to: topicPartition) { [weak self] in
            self?.usedFeatures.insert(.reassignment)
        }
    }

    /// Moves a random replica to a random log directory of its broker.
    private func moveBetweenDirectories() {
        let topicPartition = movingBetweenDirectories[
            cluster.randomInt(0...movingBetweenDirectories.count - 1)]
        let brokers = cluster.nodes.filter(\.role.isBroker)
        let directories = cluster.plan.directories
        usedFeatures.insert(.directoryMoves)
        admin.move(
            topicPartition, of: brokers[cluster.randomInt(0...brokers.count - 1)].id,
            to: directories[cluster.randomInt(0...directories.count - 1)])
    }

    private func create() {
        guard let topic = shortLivedTopics.make() else { return }
        admin.createTopic(
            topic.name, partitionCount: topic.partitionCount,
            replicationFactor: Int16(cluster.randomInt(2...3)))
    }

    private func remove() {
        if let topic = shortLivedTopics.remove() { admin.deleteTopic(topic.name) }
    }

    /// Deletes a topic and immediately recreates it under the same name. One broker learns of both changes together,
    /// because its metadata is delayed or it restarts in between.
    private func recreateTopic() {
        guard let topic = shortLivedTopics.replace() else { return create() }
        let brokers = cluster.nodes.filter(\.role.isBroker)
        let late = brokers[cluster.randomInt(0...brokers.count - 1)]
        let (isStarted, delay) = (cluster.randomInt(0...2) == 0, cluster.randomInt(100...1_000))
        cluster.time.schedule(after: .milliseconds(cluster.randomInt(10...100))) { [self] in
            if isStarted {
                late.kill()
                // If the node has started in the meantime, a scenario may have stopped it again on purpose.
                let killed = late.incarnation
                cluster.time.schedule(after: .milliseconds(delay)) {
                    if late.incarnation == killed { late.start() }
                }
            } else {
                cluster.delayMetadata(to: late, by: .milliseconds(delay))
            }
            admin.deleteTopic(topic.name) { [self] in
                admin.createTopic(topic.name, partitionCount: topic.partitionCount) { [self] in
                    cluster.time.schedule(after: .milliseconds(cluster.randomInt(20...500))) {
                        [self] in
                        shortLivedTopics.writeEverywhere(topic)
                    }
                }
            }
        }
    }

    private func addPartitions() {
        if let topic = shortLivedTopics.grow() {
            admin.createPartitions(of: topic.name, to: topic.partitionCount)
        }
    }
}

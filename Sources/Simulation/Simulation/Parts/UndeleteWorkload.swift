internal import InvariantChecking
internal import Metadata
internal import Model
internal import SimulatedIO

/// The undeletion workload of a randomized (swarm) simulation. It fills a topic, deletes its first records, deletes the
/// topic and undeletes it (docs/design/replication.md). The undeleted topic must contain exactly the acknowledged
/// records that DeleteRecords did not remove.
final class UndeleteWorkload: SwarmPart {
    private enum Stage {
        case writing, draining, trimming
        case deleting(TopicID)
        case undeleting(TopicID)
    }

    private let cluster: SimulatedCluster
    private let archive: Workload
    /// True if a disk can become full in this run. A broker may then free space by discarding the logs of the deleted
    /// topic, instead of keeping these logs for the undeletion.
    private let mayReleaseLogs: Bool
    private var stage = Stage.writing
    /// The expected log start offset of partition 0, or nil while the result of the DeleteRecords request is unknown.
    private var firstOffset: Offset?
    private(set) var usedFeatures: [Feature] = []

    init(on cluster: SimulatedCluster, _ selection: SwarmSelection) {
        self.cluster = cluster
        archive = Workload(on: cluster, topic: "archive", partitionCount: 2, allowsRetention: true)
        mayReleaseLogs = selection.has(.fullDisk) || selection.has(.checkpointFailure)
    }

    func start() {
        guard archive.createTopic() else {
            return cluster.checker.report(.clusterRecovers, "\(archive.topic) was not created")
        }
        archive.start(1, every: .milliseconds(40))
    }

    func performRandomOperation() {
        if cluster.randomInt(0...3) > 0 { advance() }
        if case .undeleting = stage { usedFeatures = [.undelete] }
    }

    /// Moves the workload to its next `Stage`, unless the operation of the current stage is still pending.
    private func advance() {
        guard archive.admin.isIdle else { return }
        let partition = archive.partitions[0]
        switch stage {
        case .writing:
            archive.stopSending()
            stage = .draining
        case .draining:
            guard archive.isIdle else { return }
            let offset = Offset(cluster.checker.committedEnd(of: partition).rawValue / 2)
            archive.deleteRecords(of: partition, upTo: offset) { [weak self] in
                self?.firstOffset = offset
            }
            stage = .trimming
        case .trimming:
            guard let id = cluster.checker.key(of: partition)?.topicID else { return }
            archive.admin.deleteTopic(archive.topic)
            stage = .deleting(id)
        case .deleting(let id): stage = .undeleting(id)
        case .undeleting(let id): if !isUndeleted { archive.admin.undeleteTopic(id) }
        }
    }

    private var isUndeleted: Bool {
        guard case .undeleting(let id) = stage else { return false }
        return cluster.checker.committedMetadata.topic(id) != nil
    }

    func verify() {
        let deadline = cluster.time.now + .seconds(5)
        cluster.waitUntil("\(archive.topic) is undeleted") {
            advance()
            return isUndeleted || mayReleaseLogs && cluster.time.now > deadline
        }
        guard isUndeleted, cluster.waitUntilHealthy() else { return }
        let records = archive.check()
        for (partition, expected) in zip(archive.partitions, [firstOffset, .zero]) {
            guard let expected, archive.history.end(of: partition) > expected else { continue }
            let first = records[partition]?.first?.offset ?? .none
            guard first != expected, !cluster.time.isHalted else { continue }
            cluster.checker.report(
                first < expected && first != .none
                    ? .deletedRecordsStayDeleted : .acknowledgedIsKept,
                "\(partition) starts at offset \(first.rawValue) instead of \(expected.rawValue)")
        }
    }
}

internal import Bytes
internal import InternalRecords
internal import InvariantChecking
internal import LogDirectories
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import QuorumRecovery
internal import SimulatedIO

/// The quorum recovery scenario of a randomized (swarm) simulation. Two of three dedicated controllers are lost, and an
/// operator recovers the quorum from the third controller (docs/design/quorum.md and decision 0148). No broker may
/// delete a record until the operator confirms the recovery.
final class QuorumRecoveries: SwarmPart {
    private let cluster: SimulatedCluster
    /// The workloads that this scenario watches, to check that no record disappears from their topics. The topics are
    /// neither compacted nor tiered. The brokers must not delete any record until an operator has confirmed the quorum
    /// recovery (`DeletionHold`).
    private let watched: [Workload]
    private let voters: VoterChangeWorkload?
    private let admin: SimulatedAdmin
    private var controllers: [SimulatedNode] { cluster.nodes.filter(\.role.isController) }

    init(on cluster: SimulatedCluster, watching watched: [Workload], voters: VoterChangeWorkload?) {
        self.cluster = cluster
        self.watched = watched
        self.voters = voters
        admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
    }

    func inject(_ fault: Fault) -> Bool {
        guard fault == .quorumRecovery || fault == .outdatedQuorumRecovery,
            cluster.waitUntil(
                "the voter changes have ended",
                { voters?.finish() != false && cluster.controller != nil }),
            let leader = cluster.controller
        else { return false }
        guard fault == .quorumRecovery else {
            return recoverOutdatedMetadata(from: cluster.pick(controllers.filter { $0 !== leader }))
        }
        guard recover(from: leader) else { return false }
        for node in controllers where node !== leader {
            node.start()
            admin.addVoter(node.asVoter)
            guard cluster.waitUntil("a new controller is a voter", { admin.isIdle }) else {
                return false
            }
        }
        admin.configureCluster(DeletionHold.configName, "")
        return cluster.waitUntil("the recovery is confirmed") { admin.isIdle }
    }

    /// Moves a replica to another broker while the controller `survivor` is down. Then recovers the quorum from
    /// `survivor`, whose metadata lacks that reassignment.
    private func recoverOutdatedMetadata(from survivor: SimulatedNode) -> Bool {
        let partition = watched[0].partitions[0]
        let replicas = cluster.checker.inSync(partition)
        guard let added = cluster.brokers.first(where: { !replicas.contains($0.id) }) else {
            return false
        }
        survivor.kill()
        admin.assign(replicas.dropFirst() + [added.id], to: partition)
        let hasMoved = cluster.waitUntil("the replica has moved") {
            cluster.checker.inSync(partition).contains(added.id)
        }
        // Check only these two invariants. This quorum recovery deliberately loses committed metadata, and the other
        // invariants would report that loss as a violation.
        cluster.checker.checkOnly([.deletionsWaitForConfirmation, .clusterRecovers])
        return hasMoved && recover(from: survivor)
    }

    /// Wipes the other controllers, recovers the quorum, and checks that the brokers keep their records.
    private func recover(from survivor: SimulatedNode) -> Bool {
        survivor.kill()
        for node in controllers where node !== survivor { node.replaceDisk() }
        cluster.wait(2_000...4_000)
        let checker = cluster.checker
        let replicas = cluster.brokers.flatMap { node in
            watched.flatMap(\.partitions).map { partition in
                let end = checker.committedEnd(of: partition)
                let offsets = checker.storedOffsets(of: partition, on: node.id).filter { $0 < end }
                return (node: node.id, partition: partition, offsets: offsets)
            }
        }
        do {
            try installSnapshot(on: survivor)
        } catch {
            checker.report(.clusterRecovers, "the quorum cannot be recovered: \(error)")
            return false
        }
        survivor.start()
        let isHeld = cluster.waitUntil("the brokers have the recovered metadata") {
            for node in cluster.brokers { node.start() }
            return cluster.brokers.allSatisfy { $0.metadata?.deletionHold.coversAllNodes == true }
        }
        guard isHeld else { return false }
        cluster.wait(100...200)
        let starts = replicas.map { checker.highestStart(of: $0.partition) }
        cluster.wait(1_500...2_500)
        for (replica, start) in zip(replicas, starts) {
            let first = max(start, checker.requestedStart(of: replica.partition))
            let kept = checker.storedOffsets(of: replica.partition, on: replica.node)
            guard let lost = replica.offsets.subtracting(kept).filter({ $0 >= first }).min() else {
                continue
            }
            checker.report(
                .deletionsWaitForConfirmation,
                "node \(replica.node.rawValue) has deleted \(replica.partition)@\(lost.rawValue)")
        }
        return !cluster.time.isHalted
    }

    /// Writes the recovered metadata snapshot to the surviving controller's disk, as `martlet storage recover-quorum`
    /// does.
    private func installSnapshot(on survivor: SimulatedNode) throws {
        let process = SimulatedProcess(host: survivor.host, time: cluster.time)
        defer { process.end() }
        let (fileSystem, directory) = (
            SimulatedFileSystem(survivor.disk, process), NodeLayout.dataDirectory
        )
        let stored = try StoredMetadata(in: directory, on: fileSystem)
        precondition(stored.damage == nil, "no fault damages the metadata log")
        let epoch = max(stored.position.epoch, LeaderEpoch(stored.storedTerm.rawValue))
        let recovered = try RecoveredMetadata(
            from: stored.image, end: OffsetAndEpoch(offset: stored.position.offset, epoch: epoch),
            lostBrokers: [], survivor: survivor.id, formerVoters: Set(controllers.map(\.id)))
        let encoder = SnapshotEncoder(epoch: recovered.snapshotID.epoch, now: cluster.time.wallTime)
        var writer = try SnapshotStore(in: directory, on: fileSystem).create(recovered.snapshotID)
        try writer.append(
            try encoder.snapshot(
                voters: [survivor.asVoter], records: recovered.records,
                versions: stored.image.recordVersions))
        try writer.freeze()
        for name in [QuorumMarkerName.dataLoss, QuorumMarkerName.newVoter] {
            survivor.disk.remove("\(directory)/\(name)")
        }
        cluster.timeline.add("the quorum is recovered on node \(survivor.id.rawValue)")
        cluster.checker.quorumRecovered(at: recovered.snapshotID.offset, with: recovered.records)
    }
}

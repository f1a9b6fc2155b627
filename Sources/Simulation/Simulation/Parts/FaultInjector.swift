internal import InvariantChecking
internal import LogStorage
internal import Model
internal import Ports
internal import SimulatedIO

/// The simulation's fault injector, which chooses faults based on the random seed. It injects only faults that Martlet
/// guarantees to survive without data loss, so it follows these rules:
///
/// - It replaces the disk of at most one node. With `min.insync.replicas=2`, another replica still has the committed
///   records. A majority of the voters also keep their disks.
/// - It replaces a voter's disk only if the metadata log stores the voter set with directory IDs (KIP-853). Without
///   those IDs, the quorum cannot detect that a voter has lost its votes.
/// - Once a disk has ignored fsync, the injector never cuts that disk's power, because synced data could be lost.
/// - It flips bits in the segments of at most one disk, and only in data that all other replicas have. It flips no bits
///   after a disk has been replaced.
final class FaultInjector {
    let cluster: SimulatedCluster
    var faultCount = 0
    /// The node on which an injected fault has destroyed data, for example by replacing the disk or by cutting off the
    /// end of a log. A simulation run allows such data loss on only one node.
    var replaced: BrokerID?
    private var nodesIgnoringFsync: Set<BrokerID> = []
    /// Nodes whose disks were full, failed or stalled. They need a restart to bring offline directories back.
    private(set) var nodesNeedingRestart: Set<BrokerID> = []

    /// Returns whether a voter's disk may be replaced now. The other voters must still form a majority of the current
    /// voter set.
    var mayReplaceVoterDisk: () -> Bool = { true }

    /// Called when the quorum leader is isolated with a new voter set that it has not replicated.
    var onLeaderIsolated: (SimulatedNode) -> Void = { _ in }

    /// Called when a bit flip is injected into a partition's log.
    var onBitFlip: (TopicPartition) -> Void = { _ in }

    /// The node whose disk is corrupted with bit flips. No other disk may be corrupted.
    private(set) var bitFlipNode: BrokerID?
    /// Partitions whose logs may be corrupted with bit flips. Empty in most simulations.
    private let corruptiblePartitions: [TopicPartition]
    /// Partitions with a durability guarantee.
    let durablePartitions: [TopicPartition]
    /// The partitions of all topics that the simulation's workloads use.
    var allPartitions: [TopicPartition] = []

    /// The optional faults that are enabled in this run.
    let faults: Set<Fault>
    /// The kinds of fault that have taken effect in this simulation run.
    var injectedFaults: Set<Fault> = []
    /// The fault in which checkpoint writes fail or hang, or nil if this simulation does not inject it.
    var checkpointFault: CheckpointFault?
    /// The end of the election storm. Until then, voters may crash right after they grant a vote.
    var stormUntil = Instant.zero
    /// The earliest time at which the next fault may be injected into an ISR expansion.
    var nextISRFaultTime = Instant.zero
    /// True if no faults may be injected, because the fault injection has ended or is suspended.
    private(set) var isOver = false

    /// - Parameters:
    ///   - durablePartitions: Partitions that must not lose data.
    ///   - corruptiblePartitions: Partitions in which bits flip on disk.
    ///   - faults: The optional faults that are enabled in this run.
    init(
        of cluster: SimulatedCluster, durablePartitions: [TopicPartition],
        corruptiblePartitions: [TopicPartition], faults: Set<Fault>
    ) {
        self.cluster = cluster
        self.durablePartitions = durablePartitions
        self.corruptiblePartitions = corruptiblePartitions
        self.faults = faults
        if faults.contains(.checkpointFailure) {
            checkpointFault = CheckpointFault(seed: cluster.seed)
        }
        if faults.contains(.powerLossAfterTruncation) {
            cluster.checker.onLogTruncation { [weak self] in self?.logTruncated(on: $0) }
        }
        if faults.contains(.isrExpansionFailure) || faults.contains(.laggingMetadata) {
            cluster.network.onRequestSent = { [weak self] in self?.requestSent($0, by: $1) }
        }
        cluster.checker.onVoteGranted { [weak self] in self?.voteGranted(by: $0) }
        cluster.checker.onVoterSetAppended { [weak self] in self?.votersWritten(by: $0) }
    }

    /// Connects this fault injector to the workload that adds and removes KRaft voters. The injector must know about
    /// the voter changes, so that it does not inject more faults than the quorum can tolerate.
    func coordinate(with voters: VoterChangeWorkload?) {
        guard let voters else { return }
        // Configure the invariant checker with the smallest size that the quorum can reach. Up to two controllers can
        // be out of the voter set at once: the workload removes one voter, and a delayed request from an earlier
        // removal can remove a second voter.
        cluster.checker.setVoterCount(cluster.plan.controllers.count - 2)
        mayReplaceVoterDisk = { voters.areAllControllersVoters }
        onLeaderIsolated = { voters.leaderCutOff($0) }
    }

    /// True if a disk replacement destroyed the last in-sync replica of a partition that has no other eligible leader.
    /// The controller then waits for an operator to choose a leader.
    var needsUncleanElection: Bool {
        cluster.checker.lacksLeader(since: cluster.nodes.filter(\.hasReplacedDisk).map(\.id))
    }

    private func randomNode() -> SimulatedNode {
        cluster.nodes[cluster.randomInt(0...cluster.nodes.count - 1)]
    }

    /// Injects or heals one random fault.
    func injectFault() {
        guard !cluster.time.isHalted else { return }
        faultCount += 1
        if faults.contains(.descriptorShortage) { changeDescriptorSupply(of: randomNode()) }
        if faults.contains(.delayedDiskThreads) { delayDiskThreads(of: randomNode()) }
        let node = randomNode()
        if !corruptiblePartitions.isEmpty, cluster.randomInt(0...2) == 0 {
            flipBit(on: node)
            return
        }
        if node.directories.count > 1, cluster.randomInt(0...7) == 0 {
            return cluster.randomInt(0...1) == 0 ? failDirectory(of: node) : shrinkISRToOneReplica()
        }
        guard node.isRunning else { return node.start() }
        switch cluster.randomInt(0...28) {
        case 0, 1: node.kill()
        case 2: losePower(node)
        case 3: losePowerDuringWrite(node)
        case 4: for node in cluster.nodes { losePower(node) }
        case 5: cluster.controller?.kill()
        case 6, 7: if node.isPaused { node.resume() } else { node.pause() }
        case 8, 9: cutOff(node)
        case 10: partitionNetwork(around: node)
        case 11, 12, 13: injectDiskFault(cluster.pick(Self.diskFaults), of: node)
        case 14: slowLinks(of: node)
        case 15: breakConnections(of: node)
        case 16: jumpClock(of: node)
        case 17: replaceDisk(of: node)
        case 18: healAllFaults()
        case 24, 25: beginElectionStorm()
        case 26, 27: delayOneConnection(of: node)
        case 28: shrinkISRToOneReplica()
        case 19, 20: cluster.heal()
        default: for other in cluster.nodes where !other.isRunning { other.start() }
        }
    }

    func jumpClock(of node: SimulatedNode) {
        let offset = Duration.seconds(cluster.randomInt(-2_000...2_000))
        cluster.timeline.add("the clock of node \(node.id.rawValue) is ahead by \(offset)")
        node.clock.set(aheadBy: offset)
    }

    // MARK: Power and disks

    func losePower(_ node: SimulatedNode) {
        if !nodesIgnoringFsync.contains(node.id) { node.losePower() }
    }

    func losePowerDuringWrite(_ node: SimulatedNode) {
        if !nodesIgnoringFsync.contains(node.id) {
            node.losePower(afterOperations: cluster.randomInt(0...40))
        }
    }

    /// Marks the node's disk as faulty, so that `healAllFaults` restarts the node to bring offline directories back.
    func markForRestart(_ node: SimulatedNode) { nodesNeedingRestart.insert(node.id) }

    /// The faults that `injectDiskFault` accepts. A stall occurs twice as often as the other faults.
    static let diskFaults: [Fault] = [
        .diskStall, .diskStall, .slowDisk, .fullDisk, .failedSync, .ignoredSync,
    ]

    /// Injects `fault` into the node's disk. The fault must be one of `diskFaults`.
    ///
    /// Returns false if the fault is not allowed now. That happens only for `.ignoredSync`, which is not allowed if the
    /// node is stopped, or if any node has already lost data (see `replaced`).
    @discardableResult
    func injectDiskFault(_ fault: Fault, of node: SimulatedNode) -> Bool {
        if fault == .ignoredSync {
            // Skip this fault if the node is stopped. Also skip the fault if some node has already lost data, in which
            // case `replaced` is set.
            guard replaced == nil, node.isRunning else { return false }
            nodesIgnoringFsync.insert(node.id)
            // Cancel any scheduled power loss, which could otherwise trigger after the disk starts ignoring fsync.
            node.disk.cancelPowerFailure()
            cluster.checker.markFsyncIgnored(node.id)
            node.disk.ignoresSyncs = cluster.randomInt(0...1) == 0
        } else if fault == .slowDisk {
            node.disk.syncLatency = 5_000...80_000
        } else {
            markForRestart(node)
        }
        if fault == .diskStall {
            node.disk.stall(for: .milliseconds(cluster.randomInt(10...8_000)))
        }
        if fault == .fullDisk { node.disk.isFull = true }
        if fault == .failedSync { node.disk.failsSyncs = true }
        cluster.timeline.add("disk of node \(node.id.rawValue): \(fault.rawValue)")
        return true
    }

    /// Makes the node's disk threads sometimes start their work late, until the faults are healed.
    func delayDiskThreads(of node: SimulatedNode) {
        let delay = Duration.milliseconds(cluster.pick([5, 30, 150]))
        node.disk.threadDelayMax = delay
        cluster.timeline.add("disk threads of node \(node.id.rawValue) wait for up to \(delay)")
    }

    /// Makes the node see a randomly chosen level of file descriptor pressure. The level stays the same when the node
    /// closes descriptors.
    func changeDescriptorSupply(of node: SimulatedNode) {
        let stages: [FileDescriptorPressure] = [.ample, .low, .rejectingAllConnections, .exhausted]
        let supply = stages[cluster.randomInt(0...stages.count - 1)]
        node.disk.descriptorSupply = supply
        cluster.timeline.add("descriptors of node \(node.id.rawValue): \(supply)")
    }

    /// Fails a log directory other than the metadata directory, which the node cannot run without. In half of the cases
    /// reads fail too, and the node restarts without the directory. The directory later returns with all its data.
    func failDirectory(of node: SimulatedNode) {
        let others = node.directories.dropFirst()
        let directory = others[others.startIndex + cluster.randomInt(0...others.count - 1)]
        nodesNeedingRestart.insert(node.id)
        guard cluster.randomInt(0...1) == 0 else {
            node.disk.failingDirectories.insert(directory)
            cluster.timeline.add("directory \(directory) of node \(node.id.rawValue) fails")
            return
        }
        node.disk.deadDirectories.insert(directory)
        cluster.timeline.add("directory \(directory) of node \(node.id.rawValue) is dead")
        cluster.time.schedule(after: .milliseconds(cluster.randomInt(500...4_000))) { [weak self] in
            guard self?.isOver == false, node.disk.deadDirectories.contains(directory) else {
                return
            }
            node.kill()
            node.start()
        }
    }

    /// Replaces the node's disk, unless that would exceed the fault limits.
    func replaceDisk(of node: SimulatedNode) {
        guard faults.contains(.diskReplacement), replaced == nil, nodesIgnoringFsync.isEmpty,
            bitFlipNode == nil
        else { return }
        guard !node.role.isController || cluster.plan.hasDynamicQuorum else { return }
        guard !node.role.isController || mayReplaceVoterDisk() else { return }
        replaced = node.id
        node.replaceDisk()
    }

    /// Damages a batch on `node`. This method usually flips one bit in the batch, but sometimes truncates or deletes
    /// the batch's segment instead. It chooses a batch that all other replicas also have. Returns false if it has
    /// damaged nothing.
    @discardableResult
    func flipBit(on node: SimulatedNode, inHeader: Bool = false) -> Bool {
        guard node.role.isBroker, replaced == nil, bitFlipNode == nil || bitFlipNode == node.id
        else { return false }
        let topicPartition = corruptiblePartitions[
            cluster.randomInt(0...corruptiblePartitions.count - 1)]
        var batches = cluster.checker.repairableBatches(topicPartition, on: node.id)
        if inHeader {
            // Corrupt only batches that end at least 8 offsets before `end`, the end of the committed records. The bit
            // flip below can raise a batch's base offset by up to 4, and the margin of 8 keeps the corrupted batch
            // below `end`. If the batch moved beyond `end`, the invariant checker would mistake it for a newly
            // committed batch.
            let end = cluster.checker.committedEnd(of: topicPartition)
            // Do not corrupt the segment that contains offset `end`, because more batches can still be committed in
            // that segment. The invariant checker stops reading a segment at a corrupt base offset, so it would never
            // see these batches.
            let lastPath = node.paths(of: topicPartition, endingIn: ".log").last { path in
                let name = path.split(separator: "/").last.flatMap { SegmentFileName(String($0)) }
                return name?.offset ?? .zero <= end
            }
            batches.removeAll { $0.path == lastPath || end - 8 < $0.offsets.upperBound }
        }
        guard !batches.isEmpty else { return false }
        let batch = batches[cluster.randomInt(0...batches.count - 1)]
        // Bytes 7 and 15 are the lowest bytes of the base offset and of the leader epoch.
        let byte =
            inHeader
            ? cluster.pick([7, 7, 15])
            : cluster.randomInt(Self.firstCorruptibleByte...batch.bytes.count - 1)
        bitFlipNode = node.id
        cluster.checker.recordCorruption(of: topicPartition, on: node.id)
        // Simulate the loss of a segment only if recovery can detect that loss. Recovery detects it by comparing the
        // segment files with the list in the log's manifest file. That list may not include the newest closed segment
        // yet, so choose only a segment that is followed by at least two other segments.
        let later = batches.filter { $0.offsets.lowerBound > batch.offsets.lowerBound }
        if byte % 4 == 0, Set(later.map(\.path)).subtracting([batch.path]).count >= 2 {
            loseSegment(of: batch, from: byte % 8 == 0 ? nil : byte, on: node)
            return true
        }
        cluster.timeline.add(
            "disk of node \(node.id.rawValue) flips a bit of \(topicPartition) at "
                + "\(batch.offsets.lowerBound.rawValue), byte \(byte) of the batch")
        node.disk.flipBit(
            cluster.randomInt(0...(inHeader ? 2 : 7)), ofByte: batch.bytes.lowerBound + byte,
            in: batch.path)
        onBitFlip(topicPartition)
        return true
    }

    /// Cuts a segment off at `byte` of `batch`. Deletes the segment instead if `byte` is nil or the node is running,
    /// because a short read would take the log directory offline.
    private func loseSegment(of batch: ClosedSegmentBatch, from byte: Int?, on node: SimulatedNode)
    {
        guard let byte, !node.isRunning else {
            cluster.timeline.add("disk of node \(node.id.rawValue) loses \(batch.path)")
            return node.disk.remove(batch.path)
        }
        let size = batch.bytes.lowerBound + byte
        cluster.timeline.add("disk of node \(node.id.rawValue) cuts \(batch.path) to \(size) bytes")
        node.disk.resize(batch.path, to: size)
    }

    /// The first byte of a batch that may be corrupted. The preceding bytes are the offset, length and epoch, which the
    /// CRC does not cover, and the magic byte, without which even the checker cannot parse the log.
    static let firstCorruptibleByte = 17

    /// With 50% probability, cuts a node's power shortly after it truncates a log, before later appends and checkpoints
    /// are durable.
    private func logTruncated(on id: BrokerID) {
        guard !isOver, cluster.randomInt(0...1) == 0 else { return }
        let (delay, downtime) = (
            cluster.time.microseconds(1...4_000), cluster.time.microseconds(5_000...60_000)
        )
        cluster.time.schedule(after: delay) { [weak self] in
            guard let self, !isOver, let node = cluster.nodes.first(where: { $0.id == id }),
                node.isRunning
            else { return }
            faultCount += 1
            injectedFaults.insert(.powerLossAfterTruncation)
            losePower(node)
            start(node, after: downtime)
        }
    }

    // MARK: Links

    private func others(than node: SimulatedNode) -> [SimulatedNode] {
        cluster.nodes.filter { $0.id != node.id }
    }

    func cutOff(_ node: SimulatedNode) {
        let isBothWays = cluster.randomInt(0...1) == 0
        let isFromAll = cluster.randomInt(0...1) == 0
        let others = others(than: node)
        for other in isFromAll ? others : [others[cluster.randomInt(0...others.count - 1)]] {
            cluster.cut(from: node, to: other)
            if isBothWays { cluster.cut(from: other, to: node) }
        }
    }

    /// Splits the network into two random groups. In half of the cases, `node` stays connected to both.
    func partitionNetwork(around node: SimulatedNode) {
        let isBridge = cluster.randomInt(0...1) == 0
        var sides: [Bool] = []
        for _ in cluster.nodes { sides.append(cluster.randomInt(0...1) == 0) }
        for (from, fromSide) in zip(cluster.nodes, sides) {
            for (to, toSide) in zip(cluster.nodes, sides) where fromSide != toSide {
                if isBridge, from === node || to === node { continue }
                cluster.cut(from: from, to: to)
            }
        }
    }

    func slowLinks(of node: SimulatedNode) {
        let quality = SimulatedNetwork.LinkQuality(
            extraDelay: .milliseconds(cluster.randomInt(0...100)),
            lossOneIn: cluster.randomInt(0...20))
        cluster.timeline.add("links of node \(node.id.rawValue) are slow")
        for other in others(than: node) {
            cluster.network.degrade(from: node.host, to: other.host, quality)
            cluster.network.degrade(from: other.host, to: node.host, quality)
        }
    }

    func breakConnections(of node: SimulatedNode) {
        cluster.network.duplicateConnectionOneIn = cluster.randomInt(0...1) * 5
        let others = others(than: node)
        let other = others[cluster.randomInt(0...others.count - 1)]
        cluster.timeline.add(
            "connections of node \(node.id.rawValue) to \(other.id.rawValue) become half-open")
        cluster.network.breakSilently(at: node.host, to: other.host)
    }

    /// Delays one connection between two nodes and leaves their other connections unaffected.
    func delayOneConnection(of node: SimulatedNode) {
        let others = others(than: node)
        let other = others[cluster.randomInt(0...others.count - 1)]
        let delay = Duration.milliseconds(cluster.randomInt(20...3_000))
        cluster.timeline.add(
            "a connection from node \(node.id.rawValue) to \(other.id.rawValue) is delayed by \(delay)"
        )
        cluster.network.delayOne(from: node.host, to: other.host, by: delay)
    }

    // MARK: Healing

    /// Starts a node after `delay`, unless `end()` is called first.
    ///
    /// `end()` itself starts all stopped nodes. A scenario may later stop the node on purpose, and a leftover delayed
    /// start must not bring the node back up.
    func start(_ node: SimulatedNode, after delay: Duration) {
        cluster.time.schedule(after: delay) { [weak self] in
            if self?.isOver == false { node.start() }
        }
    }

    /// Ends fault injection and heals all faults.
    func end() {
        isOver = true
        for node in cluster.nodes { node.absentUntil = .zero }
        healAllFaults()
    }

    /// Resumes the fault injection after the method `end` has stopped it.
    func resume() { isOver = false }

    /// Heals all faults and restarts stopped nodes. Lost data stays lost.
    func healAllFaults() {
        guard !cluster.time.isHalted else { return }
        cluster.heal()
        for node in cluster.nodes {
            node.disk.recover()
            if nodesNeedingRestart.contains(node.id) { node.kill() }
            node.resume()
            if !node.isRunning { node.start() }
        }
        nodesNeedingRestart = []
        stormUntil = .zero
    }
}

/// A kind of fault that a randomized (swarm) simulation may inject. The raw value is the name in the simulator's
/// output.
enum Fault: String, CaseIterable, Sendable {
    // Processes and hosts.
    case kill, controllerKill, shutdown, pause, clockJump
    case powerLoss, powerLossDuringWrite, powerLossAfterTruncation, clusterPowerLoss
    /// A broker stays down for longer than the retention of records, tombstones and transaction markers.
    case longAbsence
    /// The ISR members of a partition fail one by one, and the member that failed last is the last to restart.
    case lastReplicaFailure
    /// All brokers stop one after another, cleanly or not, and then start in another order.
    case rollingOutage
    case electionStorm
    /// The metadata loop stalls for up to three seconds. The node's other event loops keep running.
    case metadataLoopStall
    /// The AlterPartition request that adds a follower to the ISR is delayed, or its response is lost. The joining
    /// follower may also fail.
    case isrExpansionFailure
    /// A partition's leadership moves without a broker failure. The brokers other than the old and the new leader
    /// receive the metadata update late.
    case leaderMove
    /// A follower receives metadata updates late while it joins the ISR.
    case laggingMetadata
    /// A stale replica is elected while all other brokers are down. The former leader may have lost its disk.
    case uncleanElection

    // Networks.
    case linkCut, isolation, networkPartition, slowLinks, halfOpenConnections, delayedConnection
    /// A partition leader is cut off from all other nodes, and its clients must find the new leader in time.
    case leaderIsolation

    // Disks.
    case diskStall, slowDisk, fullDisk, failedSync, ignoredSync, diskReplacement, directoryFailure
    /// The disk threads of a node start their work late, so that the node's event loops can run between the steps of a
    /// flush.
    case delayedDiskThreads
    /// A bit of a segment flips, or a segment is deleted or shortened.
    case segmentDamage
    /// A bit flips in the base offset or the leader epoch of a batch. The batch's checksum covers neither field.
    case batchHeaderDamage
    /// Damages manifest files. There are two variants:
    ///
    /// - On one stopped broker, some manifest files get a flipped bit or are shortened.
    /// - On all brokers, the manifest files are emptied.
    case manifestDamage
    /// While a broker is down, a bit of its journal flips, or the journal is shortened. The simulation writes the
    /// journal's batches to the segments before it damages the journal, so no record is lost.
    case journalDamage
    /// A broker loses the newest batches, which it has not written to the segment files yet. These batches exist only
    /// in the broker's memory and in its journal. The fault kills the broker with `kill -9`, and then damages the
    /// journal.
    case tailLoss
    /// The newest segments of a log are removed or shortened while the broker is down.
    case logEndLoss
    /// Bits of a broker's transaction indexes flip while the broker is down.
    case transactionIndexDamage
    case checkpointFailure, descriptorShortage
    /// One broker's disk or link is so slow, and for so long, that the cluster must stop depending on that broker.
    case slowBroker

    /// If the active faults cause an outage, the simulation delays healing them. The outage then lasts long enough that
    /// the health checks must report it.
    case lastingOutage

    // Tiered storage and backup.
    case storeErrors, storeOutage, damagedObjects, lostDerivedFiles
    case backupCrash
    /// A new, empty cluster recreates the tiered topics from a copy of the bucket.
    case bucketAttachment
    /// The topic `__remote_log_metadata` is lost, and an operator rebuilds it from the bucket.
    case remoteIndexLoss
    /// The disks of all nodes are rolled back to volume snapshots while a backup is running.
    case clusterRestore

    // Operator mistakes and disasters.
    case restoredBroker, restoredController, duplicateBroker
    /// Two of three controllers are lost, and the quorum is recovered from the former leader.
    case quorumRecovery
    /// An operator recovers the controller quorum from an outdated metadata log, which lacks a partition reassignment.
    case outdatedQuorumRecovery

    /// The point in a simulation run at which a fault is injected.
    enum Timing {
        /// The fault precedes all other faults, because its check has a time limit that assumes a single fault.
        case first
        /// The fault is injected at a random step, while earlier faults may still be in effect.
        case random
        /// The fault is injected when a certain event occurs, such as a log truncation.
        case triggered
        /// The fault is a scripted sequence of events (an episode), which advances the simulated time itself. It starts
        /// at a random step, after the run has healed the other faults.
        case episode
        /// The fault causes the loss of acknowledged changes. The simulation therefore injects the fault only at the
        /// end, after it has verified the cluster's records.
        case last
    }

    var timing: Timing {
        switch self {
        case .leaderIsolation: .first
        case .kill, .controllerKill, .shutdown, .pause, .clockJump, .powerLoss,
            .powerLossDuringWrite, .clusterPowerLoss, .longAbsence, .lastReplicaFailure,
            .electionStorm, .leaderMove, .linkCut, .isolation, .networkPartition, .slowLinks,
            .halfOpenConnections, .delayedConnection, .diskStall, .slowDisk, .fullDisk, .failedSync,
            .ignoredSync, .diskReplacement, .directoryFailure, .segmentDamage, .descriptorShortage,
            .storeErrors, .storeOutage, .damagedObjects, .lostDerivedFiles, .backupCrash,
            .batchHeaderDamage, .transactionIndexDamage, .manifestDamage, .journalDamage,
            .logEndLoss, .rollingOutage, .lastingOutage, .bucketAttachment, .metadataLoopStall,
            .delayedDiskThreads, .tailLoss:
            .random
        case .powerLossAfterTruncation, .isrExpansionFailure, .laggingMetadata, .checkpointFailure:
            .triggered
        case .slowBroker, .uncleanElection, .restoredBroker, .restoredController, .duplicateBroker,
            .quorumRecovery, .remoteIndexLoss:
            .episode
        case .clusterRestore, .outdatedQuorumRecovery: .last
        }
    }

    /// The features that make this fault possible. A simulation run can inject the fault only if at least one of these
    /// features is enabled. An empty list means that every run can inject the fault.
    var prerequisites: [Feature] {
        let table: [Fault: [Feature]] = [
            .storeErrors: [.tiering, .backup], .storeOutage: [.tiering],
            .damagedObjects: [.tiering], .lostDerivedFiles: [.tiering],
            .backupCrash: [.backup], .clusterRestore: [.backup],
            .transactionIndexDamage: [.transactions], .journalDamage: [.journal],
            .tailLoss: [.journal],
            .bucketAttachment: [.tiering], .remoteIndexLoss: [.tiering],
        ]
        return table[self] ?? []
    }
}

internal import Health
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry

/// A limiter that stops the logs of one event loop from exhausting the process's file descriptors. A failure to open a
/// file would take the log directory offline (docs/design/requests.md).
///
/// A log keeps its files open until its next checkpoint. When descriptors are low, the logs close their files and
/// checkpoint early. If descriptors run out anyway, requests that would open more files fail with a retriable error.
package final class FileDescriptorLimiter {
    /// The minimum interval between two checkpoint rounds. Each round syncs all written data.
    private static let interval = Duration.seconds(1)
    /// The minimum interval between checkpoint rounds while file descriptors are too scarce to accept connections from
    /// other nodes.
    private static let urgentInterval = Duration.milliseconds(50)

    private unowned let replicaManager: ReplicaManager
    private var context: ShardContext { replicaManager.context }
    private let fileSystem: any FileSystem
    private var lastRound: Instant?
    /// The earliest time to try closing files again after an attempt freed too few descriptors.
    private var nextReleaseAttempt = Instant.zero

    init(_ replicaManager: ReplicaManager) {
        self.replicaManager = replicaManager
        fileSystem = replicaManager.context.node.world.fileSystem
    }

    /// Returns true if enough descriptors are free to read or write a log. Call this before every read and write.
    package func mayOpenFiles() -> Bool {
        guard fileSystem.descriptorPressure > .ample else { return true }
        beginRoundsIfDue()
        if isExhausted, context.loop.clock >= nextReleaseAttempt {
            releaseFiles()
            if isUrgent { nextReleaseAttempt = context.loop.clock + Self.urgentInterval }
        }
        guard isExhausted else { return true }
        context.metrics.descriptorRejections.add()
        context.node.log.write(
            .warn, "fileDescriptorsExhausted", peer: "logs",
            [
                "effect": "Requests fail, and clients retry them.",
                "remedy": Remedy.raiseDescriptorLimit,
            ])
        return false
    }

    /// Starts a checkpoint round on every event loop, because an idle loop may be the one that holds the descriptors.
    func beginRoundsIfDue() {
        let interval = isUrgent ? Self.urgentInterval : Self.interval
        if let lastRound, context.loop.now - lastRound < interval { return }
        lastRound = context.loop.now
        for peer in replicaManager.peers { peer.post { $0.descriptors.beginRound() } }
    }

    /// True if only a few logs may be synced or closed at a time. Both operations open files before they close any.
    var isUrgent: Bool { fileSystem.descriptorPressure >= .rejectingAllConnections }

    private var isExhausted: Bool { fileSystem.descriptorPressure == .exhausted }

    private func beginRound() {
        lastRound = context.loop.now
        releaseFiles()
        replicaManager.maintenance.begin(.checkpoints)
    }

    private func releaseFiles() {
        for partition in replicaManager.partitions.values { partition.log.releaseFiles() }
    }
}

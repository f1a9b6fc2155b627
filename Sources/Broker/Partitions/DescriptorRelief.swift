internal import LogStorage
internal import Model
internal import Ports
internal import Telemetry

/// Keeps the logs of a loop from using up the process's descriptors, for a directory in which a file cannot be opened
/// goes offline (decision 0064).
///
/// A log keeps what it has opened until its next checkpoint. When descriptors are low it lets go at once, and has that
/// checkpoint early; when they are spent nevertheless, who would open more is told to come back.
final class DescriptorRelief {
    /// Between two rounds, each of which syncs all that was written.
    private static let pause = Duration.seconds(1)
    /// The same while other nodes are not let in.
    private static let pauseWhenUrgent = Duration.milliseconds(50)

    private unowned let shard: Shard
    private let fileSystem: any FileSystem
    private var lastRound: Instant?
    /// Letting go has given next to nothing, and is not tried again before.
    private var futileUntil = Instant.zero

    init(_ shard: Shard) {
        self.shard = shard
        fileSystem = shard.node.world.fileSystem
    }

    /// Whether a log may be written or read now. To be asked before each.
    func mayOpenFiles() -> Bool {
        guard fileSystem.descriptorSupply > .ample else { return true }
        beginRoundsIfDue()
        if isSpent, shard.loop.clock >= futileUntil {
            releaseFiles()
            if isUrgent { futileUntil = shard.loop.clock + Self.pauseWhenUrgent }
        }
        guard isSpent else { return true }
        shard.metrics.descriptorRefusals.add()
        shard.node.log.write(
            .warn, "descriptorsSpent", peer: "logs",
            ["remedy": "clients ask again; raise the process's limit (ulimit -n)"])
        return false
    }

    /// On all loops: the descriptors may be those of one that has nothing to do.
    func beginRoundsIfDue() {
        let pause = isUrgent ? Self.pauseWhenUrgent : Self.pause
        if let lastRound, shard.loop.now - lastRound < pause { return }
        lastRound = shard.loop.now
        for peer in shard.peers { peer.post { $0.descriptors.beginRound() } }
    }

    /// Whether only few logs at a time may be synced or closed, which opens files before it gives any back.
    var isUrgent: Bool { fileSystem.descriptorSupply >= .noneForConnections }

    private var isSpent: Bool { fileSystem.descriptorSupply == .spent }

    private func beginRound() {
        lastRound = shard.loop.now
        releaseFiles()
        shard.begin(.checkpoints)
    }

    private func releaseFiles() {
        for partition in shard.partitions.values { partition.log.releaseFiles() }
    }
}

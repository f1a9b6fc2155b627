internal import Configuration
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Platform
internal import Ports
internal import ToolKit

/// The `storage accept-loss` command, which accepts the permanent loss of the missing and corrupt records of one
/// replica on a stopped node, so that consumers can read past those records (docs/design/storage.md).
struct AcceptLossCommand {
    let node: NodeConfiguration
    let arguments: Arguments
    let host: ToolContext

    func run() throws(ToolFailure) -> Int32 {
        guard case .log(let partition)? = arguments.value("partition").map({ LogDirectoryName($0) })
        else {
            throw .usage(
                "argument --partition is required, and must be a topic and a partition number: orders-0"
            )
        }
        guard arguments.values("partition").count == 1 else {
            throw .usage(
                "argument --partition may be given only once. Run one command for each partition.")
        }
        let directories = try RecoveryDirectories(
            of: node, expectedClusterID: nil, on: host.fileSystem)
        defer { for directory in directories.locked { directory.release() } }
        guard
            let directory = directories.locked.first(where: {
                host.fileSystem.exists($0.path(of: partition))
            })
        else { throw .failed("This node has no log of \(partition). Nothing was changed.") }
        guard arguments.has("yes") else {
            throw .failed(
                "Accepting the loss removes the damaged records of \(partition) from this replica, and aborts the "
                    + "transactions whose markers they may contain. It cannot be undone. Nothing was changed. If no "
                    + "other replica and no backup has the records, add --yes.")
        }
        // Require that the node was shut down cleanly. After a crash, the whole log directory needs recovery, which
        // only the broker can perform.
        guard host.fileSystem.exists("\(directory.path)/\(CleanShutdownFile.name)") else {
            throw .failed(
                "The node was not shut down cleanly. Start it, stop it with SIGTERM, and run this command again. "
                    + "Nothing was changed.")
        }
        do throws(LogError) {
            try directory.createGuard(salt: UInt32(truncatingIfNeeded: LinuxEntropy().next()))
            let lost = try acceptLoss(of: partition, in: directory)
            for offsets in lost {
                host.output.line(
                    "Accepted the loss of offsets \(offsets.lowerBound.rawValue) to "
                        + "\(offsets.upperBound.rawValue - 1) of \(partition).")
            }
            if lost.isEmpty {
                host.output.line("\(partition) has no missing or corrupt records on this node.")
            }
            handOver(directory, among: directories)
            return ExitCode.success
        } catch {
            throw .failed(
                "The loss was not accepted. \(LogDirectory.errorMessage(for: error, at: directory.path))"
            )
        }
    }

    /// Prepares a log directory so that Apache Kafka can start on it again. If the preparation fails, this method
    /// prints the reason. Martlet can start on the directory even after such a failure.
    ///
    /// - Parameter changed: The log directory that this command has modified.
    private func handOver(_ changed: LogDirectory, among directories: RecoveryDirectories) {
        let logDirectories = directories.locked.filter { node.logDirectories.contains($0.path) }
        var handOver = OfflineHandOver(
            of: logDirectories.map { ($0, directories.ids[$0.path] ?? .zero) }, node, host)
        guard let problem = handOver.run()[changed.path]?.problem(at: changed.path) else { return }
        host.output.line("Martlet can start, but Apache Kafka cannot start yet. \(problem)")
    }

    /// Verifies the partition's whole log, restores corrupt batch headers, and permanently gives up the records that
    /// are missing or corrupt. Returns the offset ranges of the lost records.
    private func acceptLoss(of partition: TopicPartition, in directory: LogDirectory)
        throws(LogError) -> [Range<Offset>]
    {
        func checkpointed(_ kind: OffsetCheckpoint.Kind) throws(LogError) -> Offset {
            try OffsetCheckpoint(kind, in: directory.path, on: host.fileSystem).read()[partition]
                ?? .zero
        }
        let history = LogCheckpointState(
            recoveryPoint: try checkpointed(.recoveryPoint),
            logStartOffset: try checkpointed(.logStart),
            cleanedUpTo: try checkpointed(.cleaner))
        var salvage = SalvagePolicy(
            store: SetAsideStore(in: directory.path, on: host.fileSystem), keepsCorruptRanges: true)
        salvage.reportRemoval = { host.output.line("\($0)") }
        var configuration = LogConfiguration()
        configuration.adoptsRemoteSegments = node.settings.isTieredStorageEnabled
        let now = SystemClock.wall()
        let (log, lost) = try LogSalvage.run(salvage, now: now) { policy throws(LogError) in
            try PartitionLog.open(
                partition, topicID: nil, in: directory.path(of: partition),
                configuration: configuration, history: history, salvage: policy,
                on: host.fileSystem, now: now)
        }
        try log.close()
        return lost
    }
}

internal import Configuration
internal import LogStorage
internal import Model
internal import Platform
internal import Ports
internal import ToolKit

/// The command `martlet storage replay-journal`, which restores the records that a power loss has left only in the
/// journals of a stopped node. Apache Kafka ignores the journals, so this command must run before Kafka starts on these
/// log directories.
struct ReplayJournalCommand {
    let node: NodeConfiguration
    let host: ToolContext

    func run() throws(ToolFailure) -> Int32 {
        let directories = try RecoveryDirectories(
            of: node, expectedClusterID: nil, on: host.fileSystem)
        defer { for directory in directories.locked { directory.release() } }
        var problems: [String] = []
        for path in node.logDirectories {
            do throws(LogError) {
                problems += try replay(path).map { ["\(path): \($0)."] } ?? []
            } catch {
                throw .failed(
                    "The journal could not be replayed. \(LogDirectory.errorMessage(for: error, at: path))"
                )
            }
        }
        guard problems.isEmpty else {
            throw .failed(
                problems.joined(separator: " ")
                    + " This node may lack acknowledged records. Start it with Martlet, wait until its replicas are "
                    + "in sync, and then stop it with SIGTERM.")
        }
        return ExitCode.success
    }

    /// Replays and empties the journal of one log directory. If records may have been lost, this method keeps the
    /// journal and returns the problem, because only a broker can report the loss and repair the logs.
    private func replay(_ path: String) throws(LogError) -> String? {
        let fileSystem = host.fileSystem
        let recovery = try JournalRecovery(of: path, among: node.logDirectories, on: fileSystem)
        try recovery.syncRestoredFiles()
        host.output.line("\(path): restored records in \(recovery.restoredLogs.count) partitions.")
        if let problem = recovery.problem { return problem }
        try JournalFile.releaseAllGroups(
            in: path, salt: UInt32(truncatingIfNeeded: LinuxEntropy().next()), on: fileSystem)
        return nil
    }
}

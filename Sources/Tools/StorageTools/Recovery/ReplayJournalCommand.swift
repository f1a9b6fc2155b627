internal import Configuration
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Platform
internal import Ports
internal import ToolKit

/// The command `martlet storage replay-journal`, which makes the log directories of a stopped node ready for Apache
/// Kafka (decision 0508). It then removes each directory's guard. The command handles each log directory independently.
struct ReplayJournalCommand {
    /// The flags of the `storage` tool that only this command accepts.
    static let flags = [
        Flag(
            "accept-loss",
            "With replay-journal: let Kafka start although logs lack records or are damaged."
        )
        .restricted(to: "replay-journal")
    ]

    let node: NodeConfiguration
    let arguments: Arguments
    let host: ToolContext

    func run() throws(ToolFailure) -> Int32 {
        try NodeUser.checkMatchesCommand(in: node.directories, on: host.fileSystem)
        var directories: [(directory: LogDirectory, id: DirectoryID)] = []
        defer { for (directory, _) in directories { directory.release() } }
        var outcomes: [String: OfflineHandOver.Outcome] = [:]
        for path in node.logDirectories {
            do throws(LogError) {
                let id = try node.directoryID(of: path, on: host.fileSystem)
                directories.append((try LogDirectory(path, on: host.fileSystem), id))
            } catch .file(let cause) where cause.kind == .locked {
                throw .failed(
                    "\(path) is in use by a running node. Stop that node first. Nothing was changed."
                )
            } catch {
                outcomes[path] = .failed(error)
            }
        }
        var handOver = OfflineHandOver(of: directories, node, host)
        handOver.acceptsLoss = arguments.has("accept-loss")
        outcomes.merge(handOver.run()) { first, _ in first }
        var problems: [String] = []
        for path in node.logDirectories {
            guard let outcome = outcomes[path] else { continue }
            host.output.line(outcome.summary(of: path))
            if let problem = outcome.problem(at: path) { problems.append(problem) }
        }
        if let problem = repairMetadataEpochs() { problems.append(problem) }
        guard problems.isEmpty else { throw .failed(problems.joined(separator: " ")) }
        return ExitCode.success
    }

    /// Repairs the leader epoch checkpoint of the metadata log. Returns the reason if that repair has failed.
    private func repairMetadataEpochs() -> String? {
        let path = PathName.join(node.metadataDirectory, TopicPartition.metadata.description)
        do throws(LogError) {
            if try OfflineHandOver.repairEpochCheckpoint(in: path, on: host.fileSystem) {
                host.output.line("\(path): repaired the leader epoch checkpoint.")
            }
            return nil
        } catch {
            return LogDirectory.errorMessage(for: error, at: path)
        }
    }
}

extension NodeConfiguration {
    /// Returns the ID of a log directory. Throws if the directory does not belong to the configured node.
    func directoryID(of path: String, on fileSystem: any FileSystem) throws(LogError) -> DirectoryID
    {
        let file = PathName.join(path, MetaProperties.fileName)
        guard let found = try MetaProperties.read(in: path, on: fileSystem) else {
            throw .file(
                FileError(
                    .failed, operation: "open", path: file,
                    reason: "the file is missing, so the disk is not mounted or not formatted"))
        }
        if let mismatch = found.mismatch(
            clusterID: found.clusterID ?? "", nodeID: nodeID, in: path)
        {
            throw .corruptFile(path: file, reason: mismatch)
        }
        return found.directoryID ?? .zero
    }
}

extension OfflineHandOver {
    /// Creates an `OfflineHandOver`, which prepares a node's log directories for use by Apache Kafka. The hand-over
    /// prints a line whenever it removes records.
    ///
    /// - Parameter directories: The readable log directories of `node`. The caller must have locked these directories.
    init(
        of directories: [(directory: LogDirectory, id: DirectoryID)], _ node: NodeConfiguration,
        _ host: ToolContext
    ) {
        let entropy = LinuxEntropy()
        self.init(
            of: directories, hasAllDirectories: directories.count == node.logDirectories.count,
            now: SystemClock.wall(), random: { entropy.next() })
        adoptsRemoteSegments = node.settings.isTieredStorageEnabled
        reportRemoval = { host.output.line("\($0)") }
    }
}

extension OfflineHandOver.Outcome {
    /// Returns the line that describes the result for the log directory at `path`.
    func summary(of path: String) -> String {
        switch self {
        case .alreadyReady: return "\(path): already ready for Kafka. Nothing was changed."
        case .ready(let count, let accepted):
            let loss =
                accepted.isEmpty ? "" : " Accepted: \(HandOverObstacle.summary(of: accepted))."
            return "\(path): ready for Kafka, restored records in \(count) partitions.\(loss)"
        case .guarded, .failed: return "\(path): not ready for Kafka."
        }
    }

    /// Returns the reason why the log directory at `path` is not ready for Apache Kafka, with a remedy. Returns nil if
    /// the directory is ready.
    func problem(at path: String) -> String? {
        switch self {
        case .alreadyReady, .ready: nil
        case .guarded(let obstacles):
            "\(path): \(HandOverObstacle.summary(of: obstacles)). Start the node with Martlet, wait until its "
                + "replicas are in sync, and stop it with SIGTERM. If Martlet cannot run or no other replica has "
                + "the records, run `martlet storage replay-journal` with --accept-loss."
        case .failed(let error): LogDirectory.errorMessage(for: error, at: path)
        }
    }
}

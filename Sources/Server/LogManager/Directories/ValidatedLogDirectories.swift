package import Configuration
package import LogDirectories
internal import LogStorage
package import Model
package import Ports
package import ServerCore
package import Telemetry

/// One log directory of this node, locked and checked.
package struct LockedLogDirectory: Sendable {
    package let directory: LogDirectory
    package let handle: LogDirectoryHandle
    /// The form in which `meta.properties` had the directory ID at startup.
    var idForm = IDForm.entry

    enum IDForm {
        case entry
        /// See `MetaProperties.isDirectoryIDHidden`.
        case hidden
        case missing
    }

    /// Stores the directory ID if `meta.properties` has none. The ID must be durable before a journal or a registration
    /// uses it, so a failure prevents the start, as in Kafka. Blocks on disk I/O.
    ///
    /// - Parameter isOnlyDirectory: False if the node has other directories. The ID then stays hidden until `revealID`.
    package func storeID(isOnlyDirectory: Bool, now: Timestamp) throws(StartError) {
        guard idForm == .missing else { return }
        do { try writeID(isHidden: !isOnlyDirectory, now: now) } catch {
            throw StartError(LogDirectory.errorMessage(for: error, at: handle.path))
        }
    }

    /// Turns a hidden directory ID into an entry, in the background. Kafka 3.7 and later ignore a hidden ID.
    func revealID(now: Timestamp, log: Log) {
        guard idForm != .entry else { return }
        handle.background.perform {
            do throws(LogError) { try writeID(isHidden: false, now: now) } catch {
                log.warn("directoryIDUpdateFailed", ["directory": handle.path, "cause": error])
            }
        }
    }

    private func writeID(isHidden: Bool, now: Timestamp) throws(LogError) {
        try handle.withReserve { () throws(LogError) in
            try directory.storeID(handle.id, isHidden: isHidden, now: now)
        }
    }

    /// Creates the guard (decision 0508). Blocks on disk I/O.
    package func createGuard(_ node: Node) throws(LogError) {
        try handle.withReserve { () throws(LogError) in
            try directory.createGuard(salt: node.newJournalSalt())
        }
    }
}

/// The node's directories after they have been locked and validated, but before anything in them is modified. Other
/// startup steps that can fail, such as binding ports, run between this step and `NodeStorage`, after which the clean
/// shutdown marker is removed.
///
/// A directory with a failed disk is marked offline if the node can run without it. It must not appear to have been
/// removed from `log.dirs`, or its replicas would be recreated empty elsewhere. The broker therefore still registers
/// its ID, which the other directories store in case it cannot be read.
package struct ValidatedLogDirectories {
    package let clusterID: String
    /// The usable directories in `log.dirs` order, followed by the metadata directory if that is separate.
    package let directories: [LockedLogDirectory]
    /// All directories of `log.dirs`, in order. A failed directory whose ID is unknown has the ID `.lost`.
    package let handles: [LogDirectoryHandle]
    package let configuration: NodeConfiguration

    /// The directories that hold replicas. This excludes a dedicated metadata directory.
    package var replicaDirectories: [LockedLogDirectory] {
        directories.filter { configuration.logDirectories.contains($0.directory.path) }
    }

    /// Reveals the hidden directory IDs. Call this on the metadata loop.
    package func revealIDs(_ node: Node) {
        for directory in directories {
            directory.revealID(
                now: node.world.metadataLoop.wallTime, log: node.logging.log("storage"))
        }
    }

    /// Verifies that every directory belongs to this node, then locks them. Nothing is written, not even a lock file,
    /// until all directories have been verified.
    package static func check(
        _ configuration: NodeConfiguration, world: NodeEnvironment, log: Log
    ) throws(StartError) -> ValidatedLogDirectories {
        var check = LogDirectoryValidator(configuration, world.fileSystem) { path, cause in
            log.error("logDirectoryFailed", ["directory": path, "cause": cause])
        }
        try check.validate()
        let directories = try check.lock(entropy: world.entropy)
        let handles = configuration.logDirectories.map { path in
            directories.first { $0.handle.path == path }?.handle
                ?? check.failedHandle(at: path, besides: directories)
        }
        return ValidatedLogDirectories(
            clusterID: check.clusterID, directories: directories, handles: handles,
            configuration: configuration)
    }
}

public import Configuration
internal import Metadata
internal import Model
internal import Platform
internal import Ports
public import ToolKit

/// Formats the storage of a single-node development cluster at its first start
/// (`controller.quorum.auto.format.enable`).
///
/// The result is the same as that of `martlet storage format --standalone` with a random cluster ID.
public enum StorageAutoFormatter {
    /// Formats the node's directories if `controller.quorum.auto.format.enable` is set and all of them are empty or
    /// missing.
    ///
    /// - Returns: false if the node must not start. The reason has then been written to standard error.
    public static func run(for node: NodeConfiguration, on host: ToolContext) -> Bool {
        guard node.settings.flag("controller.quorum.auto.format.enable") else { return true }
        do throws(ToolFailure) {
            // A directory with contents is left to the server, which validates it.
            for directory in node.directories {
                guard try isEmpty(directory, host) else { return true }
            }
            let entropy = LinuxEntropy()
            let lines = try format(for: node, entropy: entropy).run(
                on: host.fileSystem, entropy: entropy, now: SystemClock.wall())
            host.output.diagnostic(lines)
            return true
        } catch {
            if case .failed(let reason) = error { host.output.error(reason) }
            return false
        }
    }

    /// Returns the storage formatter for the node. Throws unless the node is the only controller, because several nodes
    /// that each format themselves would form separate clusters.
    static func format(
        for node: NodeConfiguration, entropy: any RandomSource
    ) throws(ToolFailure) -> StorageFormatter {
        guard node.isController, node.staticVoters.isEmpty,
            let own = node.advertisedControllerListeners.first,
            node.bootstrapServers.allSatisfy({ $0.host == own.host && $0.port == own.port })
        else {
            throw .failed(
                "controller.quorum.auto.format.enable=true requires a node that is the only "
                    + "controller: controller.quorum.bootstrap.servers must name only its own "
                    + "advertised controller listener. For any other cluster, remove the setting "
                    + "and run `martlet storage format` with the same cluster ID on every node.")
        }
        let voter = StorageFormatter.InitialController(
            id: node.nodeID, host: own.host, port: own.port,
            directoryID: DirectoryID(UUID.random { entropy.next() }))
        return StorageFormatter(
            clusterID: UUID.random { entropy.next() }.description, nodeID: node.nodeID,
            directories: node.directories, metadataDirectory: node.metadataDirectory,
            controllerListener: own.listener, initialControllers: [voter],
            levels: BootstrapRecords.levels, ignoresFormatted: false)
    }

    private static func isEmpty(_ directory: String, _ host: ToolContext) throws(ToolFailure)
        -> Bool
    {
        guard host.fileSystem.exists(directory) else { return true }
        do {
            return try host.fileSystem.list(directory).allSatisfy { $0.name == "lost+found" }
        } catch {
            throw .failed("\(directory) cannot be read: \(error.reason)")
        }
    }
}

internal import Bytes
internal import ConnectWorker
internal import Platform
internal import Ports
internal import TextFormats
internal import ToolKit

/// The directory of `--dir`. All state is in its folder `copy`, which only its owner can enter, because the topics hold
/// the database's rows.
struct StateDirectory: Sendable {
    /// The record that the state is complete, and to which copy and cluster it belongs.
    struct Identity: Equatable {
        /// A random ID, which the claim on the destination repeats.
        var id: String
        var destination: String
        /// The ID of the cluster that has the topics, or an empty string for the embedded node.
        var cluster: String
        /// The value of `CopyPlan.machine`.
        var machine: String
    }

    private static let formatVersion = "1"

    let path: String
    private let files = LinuxFileSystem(readableBy: .owner)

    var offsetsFile: String { path + "/offsets" }
    var schemas: String { path + "/schemas" }
    var node: String { path + "/node" }
    var nodeProperties: String { path + "/node.properties" }
    var nodeLog: String { path + "/node.log" }
    var workerLog: String { path + "/worker.log" }
    private var identityFile: String { path + "/state.properties" }

    /// - Parameter directory: The value of `--dir`, or nil for the copy's default directory.
    init(_ directory: String?, ofCopy name: String, environment: [String: String])
        throws(ToolFailure)
    {
        func absolute(_ variable: String) -> String? {
            environment[variable].flatMap { $0.hasPrefix("/") ? $0 : nil }
        }
        let home = absolute("XDG_STATE_HOME") ?? absolute("HOME").map { $0 + "/.local/state" }
        guard let directory = directory ?? home.map({ "\($0)/martlet/\(name)" }) else {
            throw .usage("HOME is not set, so name a state directory with --dir.")
        }
        path = try Destination.absolutePath(directory) + "/copy"
        guard !path.contains(",") else {
            throw .usage("The path of the state directory must not contain a comma. Use --dir.")
        }
    }

    /// Returns true if a copy runs with this directory.
    func isInUse() throws(FileError) -> Bool { try LinuxDirectoryLock.isHeld(on: path) }

    /// Creates the directory, and takes its lock.
    func lock() throws -> any DirectoryLock {
        // Deleting the state must never delete files that the command has not written.
        if files.exists(path), !files.exists(path + "/.lock"), try !files.list(path).isEmpty {
            throw ToolFailure.failed(
                "\(path) has files that are not the state of a copy. Choose another --dir.")
        }
        do throws(FileError) {
            try files.createDirectory(path, withParents: true)
            return try files.lock(path)
        } catch {
            throw ToolFailure.failed(
                error.kind == .locked
                    ? "Another martlet copy is running with the state directory \(path). Stop it first."
                    : "The state directory \(path) cannot be used: \(error.reason). Choose another --dir."
            )
        }
    }

    /// Returns nil if the directory has no state, or if its creation was interrupted.
    func readIdentity() throws -> Identity? {
        guard files.exists(identityFile) else { return nil }
        let stored = try Properties(parsing: files.propertiesText(of: identityFile))
        guard stored["version"] == Self.formatVersion, let id = stored["id"],
            let destination = stored["destination"]
        else {
            throw ToolFailure.failed(
                "\(identityFile) is corrupt, or has a newer format. Delete \(path) to make a new copy."
            )
        }
        return Identity(
            id: id, destination: destination, cluster: stored["cluster"] ?? "",
            machine: stored["machine"] ?? "")
    }

    /// Returns true if no part of the state was deleted.
    func isComplete(hasNode: Bool) -> Bool {
        ([offsetsFile, schemas] + (hasNode ? [node + "/meta.properties"] : []))
            .allSatisfy(files.exists)
    }

    /// Deletes the state. The identity goes first, so that a partly deleted state is never used.
    func erase() throws {
        if files.exists(identityFile) { try files.remove(identityFile) }
        try files.syncDirectory(path)
        for directory in [node, schemas] where files.exists(directory) {
            try files.removeTree(directory)
        }
        for file in [offsetsFile, nodeProperties, nodeLog, workerLog] where files.exists(file) {
            try files.remove(file)
        }
    }

    /// Completes a new state.
    func create(_ identity: Identity) throws {
        try files.createDirectory(schemas, withParents: false)
        let properties = Properties([
            "version": Self.formatVersion, "id": identity.id, "destination": identity.destination,
            "cluster": identity.cluster, "machine": identity.machine,
        ])
        try Self.write(SharedBytes(utf8: properties.text), to: identityFile)
    }

    /// Replaces a file of the state atomically and durably.
    static func write(_ contents: SharedBytes, to path: String) throws {
        try DurableFile(path: path, role: "file \(path)", readers: .owner).replace(with: contents)
    }
}

internal import Configuration
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Platform
internal import Ports
internal import StorageTools
internal import TextFormats
package import ToolKit

/// `martlet set-aside`, which lists, exports, restores and discards the records that a node has set aside. It reads the
/// node's log directories, and works whether or not the node is running, because it never touches a live log.
package enum SetAsideCommand: Tool {
    package static let name = "set-aside"
    package static let summary =
        "List, export, restore or discard records that a node has set aside."
    package static let synopsis = "(list | export | restore | discard)"
    package static let scripts: [String] = []
    package static let maxPositionals = 1
    package static let helpExitCode = ExitCode.success
    package static let flags = [
        Flag("config", .value("file"), "The node's server.properties.", letter: "c"),
        Flag.json(with: "list"),
        Flag("id", .value("id"), "The entry to export, restore or discard, as list prints it."),
        Flag("topic", .value("topic"), "The topic to which restore appends the records."),
        Flag("from-offset", .value("offset"), "Skip the records below this original offset."),
        Flag("skip-corrupt", "Use the valid records of an entry that also has corrupt batches."),
        Flag(
            "include-open-transactions",
            "Include transactions that have no commit or abort marker in the entry."),
        Flag.bootstrapServer, Flag.commandConfig, Flag.timeout,
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        guard let subcommand = arguments.positionals.first, subcommands.contains(subcommand) else {
            throw invalidSubcommand(arguments.positionals.first)
        }
        try checkFlags(arguments, of: subcommand)
        let node = try SetAsideEntries(
            StorageTool.nodeConfiguration(arguments, host), on: host.fileSystem)
        guard subcommand != "list" else {
            try list(node, isJSON: arguments.isJSON, to: host.output)
            return ExitCode.success
        }
        let (store, stored) = try node.find(try arguments.required("id"))
        switch subcommand {
        case "export":
            var records = try SetAsideRecords(stored, arguments, on: host)
            while let batch = try records.next() {
                for record in batch {
                    host.output.json(SetAsideRecords.json(of: record, in: stored.entry))
                }
            }
        case "restore":
            try await SetAsideRestore.run(stored, clusterID: node.clusterID, arguments, on: host)
        default:
            do { try store.remove(stored.entry) } catch { throw .failed(error.description) }
            host.output.line("Discarded \(stored.entry.id).")
        }
        return ExitCode.success
    }

    /// Rejects a flag that the subcommand would ignore.
    private static func checkFlags(_ arguments: Arguments, of subcommand: String)
        throws(ToolFailure)
    {
        let readers = ["export", "restore"]
        let accepted = [
            ("id", readers + ["discard"]), ("topic", ["restore"]), ("from-offset", readers),
            ("skip-corrupt", readers), ("include-open-transactions", readers),
        ]
        for (flag, subcommands) in accepted
        where arguments.has(flag) && !subcommands.contains(subcommand) {
            throw .usage("Option --\(flag) cannot be used with \(subcommand).")
        }
    }

    private static func list(_ node: SetAsideEntries, isJSON: Bool, to output: ToolOutput)
        throws(ToolFailure)
    {
        var rows = [["ID", "PARTITION", "OFFSETS", "BYTES", "IMPACT", "EXPIRES"]]
        var documents: [JSONValue] = []
        for (store, stored) in node.entries {
            let entry = stored.entry
            let bytes: Int64
            do { bytes = try store.size(of: entry) } catch { throw .failed(error.description) }
            let expiry = entry.retention(configured: node.retention).map { entry.time + $0 }
            let offsets = entry.offsets.flatMap { $0.isEmpty ? nil : $0 }
            rows.append([
                entry.id, entry.partition.description,
                offsets.map { "\($0.lowerBound.rawValue)-\($0.upperBound.rawValue - 1)" } ?? "-",
                String(bytes), entry.impact.rawValue, expiry?.iso8601 ?? "never",
            ])
            documents.append([
                "id": entry.id, "reason": entry.reason.rawValue, "impact": entry.impact.rawValue,
                "topic": entry.partition.topic, "partition": entry.partition.partition,
                "topicId": entry.topicID, "startOffset": entry.offsets?.lowerBound,
                "endOffset": entry.offsets?.upperBound, "highWatermark": entry.highWatermark,
                "bytes": bytes, "time": entry.time, "expires": expiry, "path": stored.logPath,
            ])
        }
        if isJSON { return output.json(["entries": documents]) }
        guard !documents.isEmpty else { return output.line("No records are set aside.") }
        for line in TextFormatting.aligned(rows) { output.line(line) }
    }
}

/// The set-aside entries in the log directories of one node, without the logs of deleted topics.
struct SetAsideEntries {
    typealias Located = (store: SetAsideStore, stored: SetAsideStore.StoredEntry)

    let clusterID: String
    let retention: Duration?
    /// The entries of all directories, oldest first.
    let entries: [Located]

    /// Reads the entries. Throws unless every directory is formatted for this node and for the same cluster.
    init(_ node: NodeConfiguration, on fileSystem: any FileSystem) throws(ToolFailure) {
        var clusterID: String?
        var entries: [Located] = []
        for directory in node.directories {
            let found: MetaProperties?
            do { found = try MetaProperties.read(in: directory, on: fileSystem) } catch {
                throw .failed(
                    "\(error.description). Repair the directory, or remove it from a copy of the configuration."
                )
            }
            guard let properties = found, let id = properties.clusterID else {
                throw .failed(
                    "\(directory) is not a formatted log directory. Run this command on the node's machine, in the "
                        + "node's working directory.")
            }
            if let mismatch = properties.mismatch(
                clusterID: clusterID ?? id, nodeID: node.nodeID, in: directory)
            {
                throw .failed(mismatch)
            }
            clusterID = id
            let store = SetAsideStore(in: directory, on: fileSystem)
            do { entries += try store.faultEntries().map { (store, $0) } } catch {
                throw .failed(error.description)
            }
        }
        self.clusterID = clusterID ?? ""
        self.entries = entries.sorted { $0.stored.entry.id < $1.stored.entry.id }
        retention = node.settings.limit("log.set.aside.retention.ms")
    }

    func find(_ id: String) throws(ToolFailure) -> Located {
        guard let found = entries.first(where: { $0.stored.entry.id == id }) else {
            throw .failed(
                "This node has no set-aside entry '\(id)'. Run martlet set-aside list to see its entries."
            )
        }
        return found
    }
}

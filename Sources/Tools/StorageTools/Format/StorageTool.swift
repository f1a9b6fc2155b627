package import Configuration
internal import InternalRecords
internal import LogDirectories
internal import LogStorage
internal import Metadata
internal import Model
internal import Networking
internal import Platform
internal import Ports
internal import TextFormats
package import ToolKit

/// The `kafka-storage` tool, which formats and describes the log directories in a node's `server.properties` (Kafka's
/// `StorageTool`).
package enum StorageTool: Tool {
    package static let name = "storage"
    package static let summary =
        "Format or inspect the log directories of a node, or recover the quorum."
    package static let synopsis =
        "(info | format | version-mapping | feature-dependencies | random-uuid | recover-quorum "
        + "| accept-loss | replay-journal | convert-message-format)"
    package static let maxPositionals = 1
    package static let lastValueWins = true
    package static let helpExitCode: Int32 = ExitCode.success
    package static let flags =
        [
            Flag("config", .value("file"), "The node's server.properties.", letter: "c"),
            Flag.json(with: "info", "version-mapping", "feature-dependencies"),
            Flag(
                "cluster-id", .value("id"),
                "The cluster id. The random-uuid subcommand generates one.",
                letter: "t"),
            Flag("standalone", "Make this controller the only initial voter.", letter: "s"),
            Flag(
                "initial-controllers", .value("id@host:port:dirid,..."),
                "The initial voters of the quorum.", letter: "I"),
            Flag(
                "no-initial-controllers",
                "Write no initial voters. The node joins an existing or static quorum.",
                letter: "N"),
            Flag("ignore-formatted", "Skip directories that are already formatted.", letter: "g"),
            Flag(
                "release-version", .value("version"), "Use the feature levels of this release.",
                letter: "r"),
            Flag(
                "feature", .values("name=level"), "A feature and its level. Repeatable.",
                letter: "f"),
            Flag(
                "add-scram", .values("mechanism=[name=...,password=...]"),
                "A SCRAM credential to add to the initial metadata. Repeatable.", letter: "S"),
            Flag(
                "yes",
                "With recover-quorum, accept-loss or convert-message-format: confirm the change."
            )
            .restricted(to: "recover-quorum", "accept-loss", "convert-message-format"),
            Flag(
                "dry-run",
                "With recover-quorum or convert-message-format: show the effect, and change nothing."
            )
            .restricted(to: "recover-quorum", "convert-message-format"),
            Flag(
                "partition", .values("topic-number"),
                "With accept-loss: the partition, such as orders-0. With convert-message-format: convert only "
                    + "this partition, which is repeatable."
            )
            .restricted(to: "accept-loss", "convert-message-format"),
        ] + RecoverQuorumCommand.flags + ReplayJournalCommand.flags

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        switch arguments.positionals.first {
        case "random-uuid":
            let entropy = LinuxEntropy()
            host.output.line(UUID.random { entropy.next() }.description)
            return ExitCode.success
        case "format":
            for line in try format(arguments, host) { host.output.line(line) }
            return ExitCode.success
        case "info":
            return try info(arguments, host)
        case "recover-quorum":
            let node = try nodeConfiguration(arguments, host)
            return try await RecoverQuorumCommand(node: node, arguments: arguments, host: host)
                .run()
        case "accept-loss":
            return try AcceptLossCommand(
                node: try nodeConfiguration(arguments, host), arguments: arguments, host: host
            ).run()
        case "replay-journal":
            return try ReplayJournalCommand(
                node: try nodeConfiguration(arguments, host), arguments: arguments, host: host
            ).run()
        case "convert-message-format":
            return try ConvertMessageFormatCommand(
                node: try nodeConfiguration(arguments, host), arguments: arguments, host: host
            ).run()
        case "version-mapping":
            for line in try FeatureLevels.versionMapping(arguments) { host.output.line(line) }
            return ExitCode.success
        case "feature-dependencies":
            for line in try FeatureLevels.dependencies(arguments) { host.output.line(line) }
            return ExitCode.success
        case let other: throw invalidSubcommand(other)
        }
    }

    package static func nodeConfiguration(
        _ arguments: Arguments, _ host: ToolContext
    ) throws(ToolFailure) -> NodeConfiguration {
        guard let path = arguments.value("config") else {
            throw .usage("argument --config/-c is required")
        }
        let properties = try host.nodeProperties(ofFile: path)
        do {
            return try NodeConfiguration.parse(
                properties, hostName: LocalHost.canonicalName, isComplete: false)
        } catch {
            throw .failed("\(path): \(error.description)")
        }
    }

    // MARK: format

    private static func format(
        _ arguments: Arguments, _ host: ToolContext
    ) throws(ToolFailure) -> [String] {
        let node = try nodeConfiguration(arguments, host)
        guard let clusterID = arguments.value("cluster-id") else {
            throw .usage("argument --cluster-id/-t is required")
        }
        return try formatter(for: node, arguments, clusterID: clusterID).run(
            on: host.fileSystem, entropy: LinuxEntropy(), now: SystemClock.wall())
    }

    /// Returns the formatter that the flags of `storage format` describe.
    ///
    /// - Parameter clusterID: The ID that the user gave, or nil if the caller sets the formatter's ID later.
    package static func formatter(
        for node: NodeConfiguration, _ arguments: Arguments, clusterID: String?
    ) throws(ToolFailure) -> StorageFormatter {
        if let clusterID, !isClusterID(clusterID) {
            throw .failed(
                "Cluster ID string \(clusterID) does not appear to be a valid UUID: "
                    + "generate one with `martlet storage random-uuid`")
        }
        let controllers = try initialControllers(arguments, node)
        try checkQuorumLevel(arguments, hasStaticVoters: !node.staticVoters.isEmpty)
        let entropy = LinuxEntropy()
        let credentials = try arguments.values("add-scram").map { text throws(ToolFailure) in
            try BootstrapScramCredential(text, newSalt: { ScramDefaults.salt(entropy) }).record
        }
        return StorageFormatter(
            clusterID: clusterID ?? "", nodeID: node.nodeID, directories: node.directories,
            metadataDirectory: node.metadataDirectory,
            controllerListener: node.controllerListenerNames.first ?? "CONTROLLER",
            initialControllers: controllers, levels: try levels(arguments),
            credentials: credentials, ignoresFormatted: arguments.has("ignore-formatted"))
    }

    /// Returns true if `text` is a valid cluster ID: a non-empty string of up to 100 bytes without whitespace. Kafka
    /// also accepts IDs that are not UUIDs, and older clusters use them.
    private static func isClusterID(_ text: String) -> Bool {
        !text.isEmpty && text.utf8.count <= 100 && text.allSatisfy { !$0.isWhitespace }
    }

    /// The flags that specify the initial voters of a dynamic quorum (KIP-853).
    static let quorumFlags = ["standalone", "initial-controllers", "no-initial-controllers"]

    private static func initialControllers(
        _ arguments: Arguments, _ node: NodeConfiguration
    ) throws(ToolFailure) -> [StorageFormatter.InitialController] {
        let given = quorumFlags.filter(arguments.has)
        guard given.count <= 1 else {
            throw .usage("argument --\(given[1]): not allowed with argument --\(given[0])")
        }
        if let flag = given.first, !node.staticVoters.isEmpty, flag != "no-initial-controllers" {
            throw .failed(
                "You cannot specify --\(flag) together with controller.quorum.voters: "
                    + "remove one of them.")
        }
        guard let flag = given.first else {
            if node.isController, node.staticVoters.isEmpty {
                throw .failed(
                    "Because controller.quorum.voters is not set on this controller, you must "
                        + "specify one of the following: --standalone, --initial-controllers, or "
                        + "--no-initial-controllers.")
            }
            return []
        }
        switch flag {
        case "standalone":
            guard node.isController else {
                throw .failed("You can only use --standalone on a controller.")
            }
            guard let own = node.advertisedControllerListeners.first else {
                throw .failed("this controller has no listener: see controller.listener.names")
            }
            let entropy = LinuxEntropy()
            return [
                StorageFormatter.InitialController(
                    id: node.nodeID, host: own.host, port: own.port,
                    directoryID: DirectoryID(UUID.random { entropy.next() }))
            ]
        case "initial-controllers":
            return try controllers(try arguments.required("initial-controllers"))
        default:
            return []
        }
    }

    /// Parses the value of `--initial-controllers`, such as `0@host:port:dirid,1@…`.
    static func controllers(
        _ text: String
    ) throws(ToolFailure) -> [StorageFormatter.InitialController] {
        var controllers: [StorageFormatter.InitialController] = []
        for entry in text.filter({ !$0.isWhitespace }).split(separator: ",") {
            let bad = ToolFailure.failed(
                "'\(entry)' in --initial-controllers must be id@host:port:directory-id")
            let halves = entry.split(separator: "@", maxSplits: 1)
            guard halves.count == 2, let id = Int32(halves[0]), id >= 0 else { throw bad }
            guard let last = halves[1].lastIndex(of: ":") else { throw bad }
            let address = halves[1][..<last]
            // Kafka ignores the four unused bits of the last character, and Bitnami's chart picks them at random.
            let given = String(halves[1][halves[1].index(after: last)...])
            guard let directory = UUID(MetaProperties.normalizedClusterID(given) ?? given),
                !directory.isReserved, let colon = address.lastIndex(of: ":"),
                let port = UInt16(address[address.index(after: colon)...]), port > 0
            else { throw bad }
            var host = address[..<colon]
            if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
            guard !host.isEmpty else { throw bad }
            guard !controllers.contains(where: { $0.id == BrokerID(id) }) else {
                throw .failed("Node id \(id) appears twice in --initial-controllers")
            }
            controllers.append(
                StorageFormatter.InitialController(
                    id: BrokerID(id), host: String(host), port: port,
                    directoryID: DirectoryID(directory)))
        }
        guard !controllers.isEmpty else { throw .failed("No initial controllers specified.") }
        return controllers.sorted { $0.id < $1.id }
    }
}

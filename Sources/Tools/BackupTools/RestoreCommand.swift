internal import Configuration
internal import Model
internal import StorageTools
internal import TextFormats
internal import TieredBucket
package import ToolKit

/// `martlet restore`: fills the directories of a node of a new cluster from a backup, or restores single topics into a
/// running cluster.
package enum RestoreCommand: Tool {
    package static let name = "restore"
    package static let summary = "Restore a node of a new cluster, or single topics, from a backup."
    package static let scripts: [String] = []
    package static let helpExitCode = ExitCode.success
    private static let nodeFlags =
        [
            Flag(
                "config", .value("file"), "The server.properties of the node to fill.", letter: "c"),
            Flag(
                "brokers", .value("id,..."),
                "The node IDs of all brokers of the new cluster. Default: the voters, if this node is "
                    + "a broker and a voter."),
            Flag(
                "attach",
                "Leave the uploaded records of tiered topics in the bucket that --config names, instead of "
                    + "restoring them to the disks. The new cluster does not change the bucket."),
            BackupAccess.quickFlag,
        ] + StorageTool.flags.filter { formatFlagNames.contains($0.name) }
    private static let formatFlagNames = [
        "cluster-id", "standalone", "initial-controllers", "no-initial-controllers",
        "release-version",
        "feature", "add-scram",
    ]
    package static let flags =
        [
            Flag(
                "from", .value("url"), "The backup: s3://bucket/prefix or file:///path.",
                isRequired: true),
            BackupAccess.timeFlag, BackupAccess.keyFlag, BackupAccess.acceptLossFlag,
            Flag("dry-run", "Print the plan and the space that it needs, and change nothing."),
            Flag(
                "replication-factor", .value("number"),
                "The replication factor of the restored topics. Default: as in the backup, as far as "
                    + "there are brokers."),
        ] + nodeFlags + [
            Flag(
                "topic", .values("name"),
                "Restore only this topic and its groups' offsets, into a running cluster. "
                    + "Can be repeated.")
        ]
        + TopicRestore.flags.map { $0.restricted(to: "--topic") }

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let url = try arguments.required("from")
        let factor = try arguments.number("replication-factor", in: 1...Int64(Int16.max)).map {
            Int($0)
        }
        if arguments.has("topic") {
            for flag in nodeFlags { try arguments.checkMutuallyExclusive("topic", flag.name) }
            try await TopicRestore(url: url, arguments, on: host).run(replicationFactor: factor)
            return ExitCode.success
        }
        guard arguments.has("config") else {
            throw .usage(
                "Pass --config to restore a node, or --topic to restore topics into a running cluster."
            )
        }
        let node = try StorageTool.nodeConfiguration(arguments, host)
        var formatter = try StorageTool.formatter(
            for: node, arguments, clusterID: arguments.value("cluster-id"))
        let brokers = try brokers(arguments, node, formatter)
        guard factor ?? 0 <= brokers.count else {
            throw .usage(
                "--replication-factor cannot exceed the number of brokers, which is \(brokers.count)."
            )
        }
        let attaches = arguments.has("attach")
        let bucket =
            attaches ? try Bucket(configFile: try arguments.required("config"), on: host) : nil
        var restore = try await ClusterRestore(
            url: url, brokers: brokers, replicationFactor: factor, attaching: bucket, arguments,
            on: host)
        restore.chosenClusterID = arguments.value("cluster-id")
        formatter.clusterID = restore.clusterID
        let hasOtherNodes =
            brokers.union(voters(node, formatter)) != [node.nodeID] || !node.isController
        if hasOtherNodes, restore.hasChosenClusterID {
            try requireExactTime(of: restore, arguments)
        }
        let logDirectories = node.isBroker ? node.logDirectories : []
        guard !arguments.has("dry-run") else {
            try await restore.checkPoint()
            try await restore.printPlan(formatter, logDirectories: logDirectories)
            return ExitCode.success
        }
        // Check the node's directories first to fail early, because checking the restore point can take hours.
        try restore.prepare(formatter, logDirectories)
        try await restore.checkPoint()
        try await restore.restoreNode(formatter, logDirectories: logDirectories)
        host.output.line("The new cluster has the ID \(formatter.clusterID).")
        if hasOtherNodes {
            let list = brokers.sorted().map { String($0.rawValue) }.joined(separator: ",")
            host.output.line(
                "Restore every other node with: --time \(restore.time.iso8601) --brokers \(list)"
                    + (attaches ? " --attach" : ""))
        }
        return ExitCode.success
    }

    /// Throws unless `--time` is the exact time of the restore point. Call this method if the user has passed
    /// `--cluster-id`.
    ///
    /// Each node is restored separately, so two nodes could pick different restore points. Normally, the cluster ID is
    /// derived from the restore point, so such nodes cannot form a cluster. `--cluster-id` removes this protection. An
    /// exact `--time` ensures instead that all nodes pick the same restore point.
    private static func requireExactTime(of restore: ClusterRestore, _ arguments: Arguments)
        throws(ToolFailure)
    {
        guard try BackupAccess.requestedTime(arguments) == restore.time else {
            throw .failed(
                "Nothing was restored, because --cluster-id needs the exact time of a point, so that all nodes "
                    + "restore the same point. Pass --time \(restore.time.iso8601) on every node, or omit "
                    + "--cluster-id.")
        }
    }

    private static func voters(
        _ node: NodeConfiguration, _ formatter: StorageFormatter
    ) -> Set<BrokerID> {
        Set(node.staticVoters.map(\.id) + formatter.initialControllers.map(\.id))
    }

    private static func brokers(
        _ arguments: Arguments, _ node: NodeConfiguration, _ formatter: StorageFormatter
    ) throws(ToolFailure) -> Set<BrokerID> {
        guard let text = arguments.value("brokers") else {
            let voters = Self.voters(node, formatter)
            guard node.isBroker, voters.contains(node.nodeID) else {
                throw .usage(
                    "Pass the node IDs of all brokers of the new cluster, such as --brokers 1,2,3.")
            }
            return voters
        }
        let ids = text.split(separator: ",", omittingEmptySubsequences: false).map {
            Int32($0) ?? -1
        }
        guard ids.allSatisfy({ $0 >= 0 }) else {
            throw .usage("--brokers must be node IDs such as 1,2,3, but it is \(text).")
        }
        guard node.isBroker || !ids.contains(node.nodeID.rawValue) else {
            throw .usage(
                "--brokers lists node \(node.nodeID.rawValue), but that node is only a controller.")
        }
        return Set(ids.map { BrokerID($0) })
    }
}

internal import ClientRuntime
internal import Model
internal import TextFormats
package import ToolKit

/// The `kafka-metadata-quorum` tool, which describes the KRaft quorum's leader, voters and replication lag, and adds or
/// removes controllers. Martlet's version also has the subcommand `confirm-recovery`, with which an operator confirms
/// the recovery of a lost quorum.
package enum MetadataQuorumCommand: Tool {
    package static let name = "metadata-quorum"
    package static let summary =
        "Describe the controller quorum; add or remove controllers; confirm a recovery."
    package static let synopsis =
        "(describe | add-controller | remove-controller | confirm-recovery)"
    package static let maxPositionals = 1
    package static let lastValueWins = true
    package static let helpExitCode: Int32 = ExitCode.success
    package static let flags = [
        Flag.bootstrapServerFlag(letter: "b", aliases: ["broker-list"]),
        Flag(
            "bootstrap-controller", .value("host:port,..."),
            "Controllers to connect to, instead of brokers.", letter: "C"),
        Flag.commandConfig, Flag.zookeeper,
        Flag("status", "With describe: show the leader, epoch, voters and lag.", letter: "s"),
        Flag(
            "replication", "With describe: show the replication progress of each node.", letter: "r"
        ),
        Flag.json(with: "describe"),
        Flag(
            "human-readable", "With --replication: show timestamps as elapsed time.", letter: "H",
            aliases: ["hr"]),
        Flag("controller-id", .value("id"), "The id of the controller to remove.", letter: "i"),
        Flag(
            "controller-directory-id", .value("id"),
            "The directory id of the controller to remove. See describe --status.",
            letter: "d"),
        Flag("dry-run", "Show the change without applying it."),
        Flag("unregister", "With remove-controller: also remove the controller's registration."),
        Flag(
            "allow-data-loss",
            "With confirm-recovery: confirm although brokers have set aside committed records."
        ).restricted(to: "confirm-recovery"),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        switch arguments.positionals.first {
        case "describe": break
        case "add-controller":
            try await addController(arguments, on: host)
            return ExitCode.success
        case "remove-controller":
            try await removeController(arguments, on: host)
            return ExitCode.success
        case "confirm-recovery":
            try await confirmRecovery(arguments, on: host)
            return ExitCode.success
        case let other: throw invalidSubcommand(other)
        }
        if arguments.has("status"), arguments.has("replication") {
            throw .failed(
                "Only one of --status or --replication should be specified with "
                    + "describe sub-command")
        }
        try arguments.checkMutuallyExclusive("json", "human-readable")
        guard arguments.has("status") || arguments.has("replication") || arguments.isJSON else {
            throw .failed(
                "One of --status or --replication must be specified with describe "
                    + "sub-command")
        }
        if arguments.has("status"), arguments.has("human-readable") {
            throw .failed("--human-readable is only available with --replication")
        }
        let admin = try await host.admin(arguments)
        let quorum = try await requireSuccess(await admin.describeQuorum())
        if arguments.has("status") || arguments.isJSON {
            let cluster = try await requireSuccess(await admin.describeCluster())
            let lines =
                arguments.isJSON
                ? [json(quorum, clusterID: cluster.clusterID).rendered]
                : status(quorum, clusterID: cluster.clusterID)
            for line in lines { host.output.line(line) }
        } else {
            let now = await admin.wallTime()
            let isHuman = arguments.has("human-readable")
            for line in replication(quorum, now: now, isHuman: isHuman) { host.output.line(line) }
        }
        await admin.close()
        return ExitCode.success
    }

    /// Returns the quorum description as JSON, with the fields of both `--status` and `--replication`.
    static func json(_ quorum: QuorumDescription, clusterID: String) -> JSONValue {
        let leader = quorum.voters.first { $0.id == quorum.leaderID }
        func lag(_ replica: QuorumReplica) -> Int64? {
            guard let leader, replica.logEndOffset >= .zero else { return nil }
            return leader.logEndOffset - replica.logEndOffset
        }
        func describe(_ replica: QuorumReplica) -> JSONValue {
            let endpoints = (quorum.endpoints[replica.id] ?? []).map {
                "\($0.listener)://\(address(of: $0))"
            }
            return [
                "id": replica.id, "directoryId": replica.directoryID, "endpoints": endpoints,
                "logEndOffset": replica.logEndOffset, "lag": lag(replica),
                "lastFetchTimestamp": replica.lastFetch,
                "lastCaughtUpTimestamp": replica.lastCaughtUp,
            ]
        }
        let lags = quorum.voters.compactMap(lag)
        let maxLag = lags.count == quorum.voters.count ? lags.max() : nil
        return [
            "clusterId": clusterID, "leaderId": quorum.leaderID,
            "leaderEpoch": quorum.leaderEpoch.rawValue, "highWatermark": quorum.highWatermark,
            "maxFollowerLag": maxLag,
            "maxFollowerLagTimeMs": JSONValue.nonNegative(lagTime(quorum, leader)),
            "voters": quorum.voters.map(describe), "observers": quorum.observers.map(describe),
        ]
    }

    // MARK: Output

    static func status(_ quorum: QuorumDescription, clusterID: String) -> [String] {
        let leader = quorum.voters.first { $0.id == quorum.leaderID }
        let lags = quorum.voters.map { (leader?.logEndOffset ?? $0.logEndOffset) - $0.logEndOffset }
        let rows: [(String, String)] = [
            ("ClusterId:", clusterID),
            ("LeaderId:", String(quorum.leaderID.rawValue)),
            ("LeaderEpoch:", String(quorum.leaderEpoch.rawValue)),
            ("HighWatermark:", String(quorum.highWatermark.rawValue)),
            ("MaxFollowerLag:", String(lags.max() ?? 0)),
            ("MaxFollowerLagTimeMs:", String(lagTime(quorum, leader))),
            ("CurrentVoters:", list(quorum.voters, quorum)),
            ("CurrentObservers:", list(quorum.observers, quorum)),
        ]
        return rows.map { TextFormatting.padRight($0.0, 24) + $0.1 }
    }

    /// Returns the milliseconds since the slowest voter was last caught up, by the leader's clock. Returns 0 if no
    /// voter lags, and -1 if the time is unknown.
    private static func lagTime(_ quorum: QuorumDescription, _ leader: QuorumReplica?) -> Int64 {
        guard let leader else { return -1 }
        let others = quorum.voters.filter { $0.id != leader.id }
        if others.isEmpty { return 0 }
        if others.contains(where: { $0.lastCaughtUp == .none }) { return -1 }
        let oldest = others.map(\.lastCaughtUp.rawValue).min() ?? 0
        let hasLag = others.contains { $0.logEndOffset < leader.logEndOffset }
        return hasLag ? max(0, leader.lastCaughtUp.rawValue - oldest) : 0
    }

    private static func list(_ replicas: [QuorumReplica], _ quorum: QuorumDescription) -> String {
        let entries = replicas.map { replica in
            var parts = ["\"id\": \(replica.id.rawValue)"]
            if replica.directoryID != .zero {
                parts.append("\"directoryId\": \"\(replica.directoryID)\"")
            } else {
                parts.append("\"directoryId\": null")
            }
            if let endpoints = quorum.endpoints[replica.id], !endpoints.isEmpty {
                let texts = endpoints.map { "\"\($0.listener)://\(address(of: $0))\"" }
                parts.append("\"endpoints\": [\(texts.joined(separator: ", "))]")
            }
            return "{\(parts.joined(separator: ", "))}"
        }
        return "[\(entries.joined(separator: ", "))]"
    }

    static func address(of endpoint: Endpoint) -> String {
        ServerAddress(host: endpoint.host, port: endpoint.port).description
    }

    static func replication(
        _ quorum: QuorumDescription, now: Timestamp, isHuman: Bool
    ) -> [String] {
        let leader = quorum.voters.first { $0.id == quorum.leaderID }
        let end = leader?.logEndOffset ?? .zero
        var rows = [
            [
                "NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp",
                "LastCaughtUpTimestamp", "Status",
            ]
        ]
        func time(_ timestamp: Timestamp) -> String {
            guard isHuman, timestamp != .none else { return String(timestamp.rawValue) }
            return "\((now - timestamp).inMilliseconds) ms ago"
        }
        func add(_ replica: QuorumReplica, _ status: String) {
            rows.append([
                String(replica.id.rawValue), replica.directoryID.description,
                String(replica.logEndOffset.rawValue), String(end - replica.logEndOffset),
                time(replica.lastFetch), time(replica.lastCaughtUp), status,
            ])
        }
        if let leader { add(leader, "Leader") }
        for voter in quorum.voters where voter.id != quorum.leaderID { add(voter, "Follower") }
        for observer in quorum.observers { add(observer, "Observer") }
        return TextFormatting.tabSeparatedTable(rows)
    }
}

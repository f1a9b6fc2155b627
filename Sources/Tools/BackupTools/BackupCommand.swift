internal import BackupCore
internal import BackupRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import TextFormats
package import ToolKit

/// `martlet backup`: copies a running cluster to an object store, and inspects the copy.
package enum BackupCommand: Tool {
    package static let name = "backup"
    package static let summary =
        "Back up a running cluster continuously, or list, verify or test a backup."
    package static let synopsis = "(run | list | verify | drill)"
    package static let scripts: [String] = []
    package static let maxPositionals = 1
    package static let handlesInterrupts = true
    package static let helpExitCode = ExitCode.success
    package static let flags =
        clientFlags + [BackupRun.locationFlag] + BackupRun.flags.map { $0.restricted(to: "run") }
        + [
            fromFlag, BackupAccess.keyFlag, BackupAccess.acceptLossFlag,
            BackupAccess.quickFlag.restricted(to: "list"),
            BackupAccess.timeFlag.restricted(to: "drill"), Flag.json(with: "list"),
        ]
    private static let fromFlag = Flag(
        "from", .value("url"),
        "The backup to list, verify or test: s3://bucket/prefix or file:///path.")
    private static let clientFlags = [Flag.bootstrapServer, Flag.commandConfig]
    /// The start of the error message that `martlet backup list` and `martlet backup verify` print if a restore from
    /// the newest restore point would lose records.
    private static let verdictOutcome = "A restore of the newest point would stop"

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        switch arguments.positionals.first {
        case "run":
            try reject([BackupAccess.acceptLossFlag], arguments)
            try reject([fromFlag], arguments, advice: " Pass the location with --to.")
            return try await BackupRun.run(arguments, on: host)
        case "list":
            try reject(clientFlags, arguments)
            return try await list(open(arguments, host), arguments, host.output)
        case "verify":
            try reject(clientFlags, arguments)
            return try await verify(open(arguments, host), arguments, host.output)
        case "drill":
            return try await RestoreDrill(open(arguments, host), arguments, on: host).run()
        case let other: throw invalidSubcommand(other)
        }
    }

    private static func reject(_ flags: [Flag], _ arguments: Arguments, advice: String = "")
        throws(ToolFailure)
    {
        guard let flag = flags.first(where: { arguments.has($0.name) }) else { return }
        throw .usage(
            "Option --\(flag.name) cannot be used with \(arguments.positionals[0]).\(advice)")
    }

    private static func open(_ arguments: Arguments, _ host: ToolContext) throws(ToolFailure)
        -> BackupAccess
    {
        try reject([BackupRun.locationFlag], arguments, advice: " Pass the location with --from.")
        InterruptHandler.exitOnSignal()
        return try BackupAccess(url: try arguments.required("from"), arguments, on: host)
    }

    private static func chains(of backup: BackupAccess) async throws(ToolFailure) -> [ChainListing]
    {
        let chains = try await backup.perform { $0.listChainsOfOneCluster(then: $1) }
        guard !chains.isEmpty else {
            throw .failed("\(backup.location.url) contains no backup. Check the URL.")
        }
        return chains
    }

    // MARK: list

    private static func list(
        _ backup: BackupAccess, _ arguments: Arguments, _ output: ToolOutput
    ) async throws(ToolFailure) -> Int32 {
        var found: [(chain: ChainListing, head: ObjectManifest)] = []
        var damages: [String] = []
        var damagedChain: Int64 = -1
        for chain in try await chains(of: backup) {
            let (head, damage): (ObjectManifest?, BackupError?) = try await backup.perform {
                location, then in
                location.newestIntactManifest(of: chain) { then(.success(($0, $1))) }
            }
            if let damage, !damage.isUnreadableObject { throw .failed(damage.description) }
            if let damage {
                damages.append("\(damage) Later points of its chain cannot be restored.")
                damagedChain = chain.number
            } else if let missing = chain.missingObject {
                damages.append(
                    "\(BackupError.missing(missing)) `martlet backup verify` names its topics.")
            }
            if let head, head.pointCount > 0 { found.append((chain, head)) }
        }
        for damage in damages { output.error(damage) }
        guard let (chain, head) = found.last else {
            let cause = damages.isEmpty ? ". Its first copy is incomplete." : " that can be read."
            throw .failed("\(backup.location.url) has no restore point\(cause)")
        }
        let source = try await backup.perform {
            $0.loadPoint(head.newestPointSequence, of: chain, then: $1)
        }
        if !arguments.isJSON {
            for line in lines(found, newest: source.point) { output.line(line) }
            output.flush()
        }
        let isQuick = arguments.has(BackupAccess.quickFlag.name)
        let verdict = try await backup.verdict(on: source, readsRecords: !isQuick, output)
        if arguments.isJSON {
            output.json(json(found, newest: source.point, verdict))
        } else {
            verdict.print(to: output, isQuick: isQuick)
        }
        try await backup.requireAcceptance(of: verdict, arguments, outcome: verdictOutcome)
        // `chain` has the newest readable restore point. Exit with a failure if this chain or a later chain is damaged,
        // because the damaged objects may contain an even newer restore point.
        return damagedChain < chain.number ? ExitCode.success : ExitCode.failure
    }

    private static func json(
        _ chains: [(chain: ChainListing, head: ObjectManifest)], newest: RestorePoint,
        _ verdict: RestoreVerdict
    ) -> JSONValue {
        let entries = chains.map { chain, head -> JSONValue in
            [
                "chain": chain.number, "from": head.firstPointTime.iso8601,
                "to": head.newestPointTime.iso8601, "points": head.pointCount,
                "objects": chain.sizes.count, "bytes": chain.totalSize,
            ]
        }
        let contents = verdict.topics.map { topic -> JSONValue in
            [
                "topic": topic.name.text, "partitions": topic.partitionCount,
                "offsets": topic.offsetCount,
            ]
        }
        let losses: [JSONValue] = verdict.losses.map(\.json)
        let unread = verdict.unreadPartitions.map { partition, unread -> JSONValue in
            let time: String? = unread.lastReadTime == .none ? nil : unread.lastReadTime.iso8601
            return [
                "topic": partition.topic.text, "partition": partition.partition, "lastRead": time,
            ]
        }
        let damaged = verdict.lostRanges.map { lost -> JSONValue in
            [
                "object": lost.damage.object.description, "topic": lost.partition.topic.text,
                "partition": lost.partition.partition, "from": lost.offsets.lowerBound.rawValue,
                "to": lost.offsets.upperBound.rawValue - 1,
            ]
        }
        let gaps = verdict.gaps.map { gap -> JSONValue in
            [
                "topic": gap.partition.topic.text, "partition": gap.partition.partition,
                "from": gap.offsets.lowerBound.rawValue, "to": gap.offsets.upperBound.rawValue - 1,
            ]
        }
        let expired: [String] = verdict.expiredTopics.map(\.text)
        let timeline: [JSONValue] = newest.state.timeline.events.map(\.json)
        return [
            "clusterId": newest.manifest.clusterID, "chains": entries,
            "newest": newest.time.iso8601,
            "topics": newest.topicCount, "partitions": newest.partitions.count,
            "groups": newest.groupCount, "omissions": verdict.warnings, "contents": contents,
            "losses": losses, "unread": unread, "damaged": damaged, "timeline": timeline,
            "expired": expired, "gaps": gaps,
        ]
    }

    private static func lines(
        _ chains: [(chain: ChainListing, head: ObjectManifest)], newest: RestorePoint
    ) -> [String] {
        let rows = chains.map { chain, head in
            [
                String(chain.number), head.firstPointTime.iso8601, head.newestPointTime.iso8601,
                String(head.pointCount), TextFormatting.size(chain.totalSize),
            ]
        }
        var lines = ["Backup of cluster \(newest.manifest.clusterID)"]
        lines += TextTable.fitted([["CHAIN", "FROM", "TO", "POINTS", "SIZE"]] + rows)
        let events = newest.state.timeline.events
        if !events.isEmpty { lines += ["Timeline:"] + events.map { "  \($0.sentence)" } }
        return lines + ["The newest point has \(newest.summary)."]
    }

    // MARK: verify

    private static func verify(_ backup: BackupAccess, _ arguments: Arguments, _ output: ToolOutput)
        async throws(ToolFailure) -> Int32
    {
        var damagedChains: Set<Int64> = []
        var newest: (chain: ChainListing, sequence: Int64)?
        for chain in try await chains(of: backup) {
            do throws(ToolFailure) {
                let report = try await verify(chain, of: backup, output)
                if !report.damages.isEmpty { damagedChains.insert(chain.number) }
                if let head = report.head, head.pointCount > 0 {
                    newest = (chain, head.newestPointSequence)
                }
            } catch {
                guard case .failed(let reason) = error else { throw error }
                output.error("Chain \(chain.number): \(reason)")
                damagedChains.insert(chain.number)
                newest = nil
            }
        }
        guard let newest else {
            guard damagedChains.isEmpty else { return ExitCode.failure }
            throw .failed(
                "\(backup.location.url) has no restore point. Its first copy is incomplete.")
        }
        let source = try await backup.perform {
            $0.loadPoint(newest.sequence, of: newest.chain, then: $1)
        }
        let verdict = try await backup.verdict(
            on: source, readsRecords: damagedChains.contains(newest.chain.number), output)
        output.line("The newest point has \(source.point.summary).")
        verdict.print(to: output)
        try await backup.requireAcceptance(of: verdict, arguments, outcome: verdictOutcome)
        return damagedChains.isEmpty ? ExitCode.success : ExitCode.failure
    }

    /// Reads and verifies all objects of one backup chain, and prints the result.
    private static func verify(
        _ chain: ChainListing, of backup: BackupAccess, _ output: ToolOutput
    ) async throws(ToolFailure) -> ChainReport {
        let report: ChainReport = try await backup.perform { location, then in
            var progress = ProgressIndicator(ofBytes: chain.totalSize, on: output)
            var bytes: Int64 = 0
            location.verify(chain, before: chain.lastSequence + 1) { size in
                bytes += size
                progress.report(bytes: bytes, "chain \(chain.number)")
            } then: {
                progress.clear()
                then($0)
            }
        }
        for (partition, offsets) in report.coverage.missed {
            output.line(
                "Warning: \(BackupSession.Notice.recordsMissed(partition, offsets).sentence)")
        }
        for (index, damage) in report.damages.enumerated() {
            let error = index == 0 ? try await backup.explanation(of: damage) : damage.error
            output.error("Chain \(chain.number): \(error)\(damage.topicsSentence)")
        }
        guard report.damages.isEmpty else { return report }
        output.line(
            "Chain \(chain.number) is intact: \(chain.sizes.count) objects, \(TextFormatting.size(chain.totalSize)), "
                + "\(report.coverage.batchCount) batches, \(report.head?.pointCount ?? 0) restore points."
        )
        return report
    }
}

extension ObjectDamage {
    /// A sentence that names the topics whose records were in the damaged backup object, with a leading space. The
    /// string is empty if these topics are unknown.
    fileprivate var topicsSentence: String {
        guard let topics else { return "" }
        return topics.isEmpty
            ? " The object had no records."
            : " The damage affects records of \(topics.joined(separator: ", "))."
    }
}

extension RestorePoint {
    var summary: String {
        "\(counted(topicCount, "topic")), \(counted(partitions.count, "partition")) and the "
            + "offsets of \(counted(groupCount, "group"))"
    }
}

extension BackupSession.Notice {
    var sentence: String {
        switch self {
        case .recordsMissed(let partition, let offsets):
            "\(offsets.label(in: partition)) were deleted from the cluster before they were copied. No restore "
                + "point contains them."
        case .recordsSkipped(let partition, let offsets):
            "\(offsets.label(in: partition)) are skipped, because the leader cannot serve them. Run `martlet "
                + "doctor`. The backup copies the partition again when the leader serves these offsets."
        case .gapReadable(let partition):
            "\(partition) is copied again, because the leader now serves offsets that the backup had skipped."
        case .truncated(let partition):
            "The log of \(partition) was truncated or has returned to an earlier state, so it is "
                + "copied again. Earlier restore points still contain the removed records."
        case .topicRemoved(let topic):
            "\(topic) is not in new restore points. It was deleted, excluded, or its Read permission was revoked."
        case .compactedAhead(let partition):
            "\(partition) is copied again, because it was compacted while the backup was behind."
        }
    }
}

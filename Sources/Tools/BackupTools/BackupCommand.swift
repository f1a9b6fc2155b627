internal import BackupCore
internal import BackupRuntime
internal import Diagnostics
internal import Model
internal import TextFormats
package import ToolKit

/// `martlet backup`: copies a running cluster to an object store, and inspects the copy.
package enum BackupCommand: Tool {
    package static let name = "backup"
    package static let summary =
        "Back up a running cluster continuously, or list or verify a backup."
    package static let synopsis = "(run | list | verify)"
    package static let scripts: [String] = []
    package static let maxPositionals = 1
    package static let handlesInterrupts = true
    package static let helpExitCode = ExitCode.success
    package static let flags =
        BackupRun.flags.map { $0.restricted(to: "run") } + [
            Flag(
                "from", .value("url"),
                "The backup to list or verify: s3://bucket/prefix or file:///path."),
            BackupAccess.keyFlag, Flag.json(with: "list"),
        ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        switch arguments.positionals.first {
        case "run": return try await BackupRun.run(arguments, on: host)
        case "list":
            return try await list(open(arguments, host), isJSON: arguments.isJSON, host.output)
        case "verify": return try await verify(open(arguments, host), host.output)
        case let other: throw invalidSubcommand(other)
        }
    }

    private static func open(_ arguments: Arguments, _ host: ToolContext) throws(ToolFailure)
        -> BackupAccess
    {
        InterruptHandler.exitOnSignal()
        return try BackupAccess(url: try arguments.required("from"), arguments, on: host)
    }

    private static func chains(of backup: BackupAccess) async throws(ToolFailure) -> [ChainListing]
    {
        let chains = try await backup.perform { $0.listChains(then: $1) }
        guard !chains.isEmpty else {
            throw .failed("\(backup.location.url) contains no backup. Check the URL.")
        }
        return chains
    }

    // MARK: list

    private static func list(
        _ backup: BackupAccess, isJSON: Bool, _ output: ToolOutput
    ) async throws(ToolFailure) -> Int32 {
        var found: [(chain: ChainListing, head: ObjectManifest)] = []
        var damages: [String] = []
        for chain in try await chains(of: backup) {
            let (head, damage): (ObjectManifest?, BackupError?) = try await backup.perform {
                location, then in
                location.newestIntactManifest(of: chain) { then(.success(($0, $1))) }
            }
            if let damage, !damage.isUnreadableObject { throw .failed(damage.description) }
            if let damage {
                damages.append("\(damage) Later points of its chain cannot be restored.")
            }
            if let head, head.pointCount > 0 { found.append((chain, head)) }
        }
        for damage in damages { output.error(damage) }
        guard let (chain, head) = found.last else {
            let cause = damages.isEmpty ? ". Its first copy is incomplete." : " that can be read."
            throw .failed("\(backup.location.url) has no restore point\(cause)")
        }
        let point = try await backup.perform {
            $0.loadPoint(head.newestPointSequence, of: chain, then: $1)
        }.point
        if isJSON {
            output.json(json(found, newest: point))
        } else {
            for line in lines(found, newest: point) { output.line(line) }
        }
        return damages.isEmpty ? ExitCode.success : ExitCode.failure
    }

    private static func json(
        _ chains: [(chain: ChainListing, head: ObjectManifest)], newest: RestorePoint
    ) -> JSONValue {
        let entries = chains.map { chain, head -> JSONValue in
            [
                "chain": chain.number, "from": head.firstPointTime.iso8601,
                "to": head.newestPointTime.iso8601, "points": head.pointCount,
                "objects": chain.sizes.count, "bytes": chain.sizes.reduce(0, +) as Int64,
            ]
        }
        let verdict = RestoreVerdict(newest)
        let contents = verdict.topics.map { topic -> JSONValue in
            [
                "topic": topic.name.text, "partitions": topic.partitionCount,
                "offsets": topic.offsetCount,
            ]
        }
        let losses: [JSONValue] = verdict.losses.map(\.json)
        let timeline: [JSONValue] = newest.state.timeline.events.map(\.json)
        return [
            "clusterId": newest.manifest.clusterID, "chains": entries,
            "newest": newest.time.iso8601,
            "topics": newest.topicCount, "partitions": newest.partitions.count,
            "groups": newest.groupCount, "omissions": verdict.warnings, "contents": contents,
            "losses": losses, "timeline": timeline,
        ]
    }

    private static func lines(
        _ chains: [(chain: ChainListing, head: ObjectManifest)], newest: RestorePoint
    ) -> [String] {
        let rows = chains.map { chain, head in
            [
                String(chain.number), head.firstPointTime.iso8601, head.newestPointTime.iso8601,
                String(head.pointCount), TextFormatting.size(chain.sizes.reduce(0, +)),
            ]
        }
        var lines = ["Backup of cluster \(newest.manifest.clusterID)"]
        lines += TextTable.fitted([["CHAIN", "FROM", "TO", "POINTS", "SIZE"]] + rows)
        let events = newest.state.timeline.events
        if !events.isEmpty { lines += ["Timeline:"] + events.map { "  \($0.sentence)" } }
        return lines + verdictLines(of: newest)
    }

    private static func verdictLines(of newest: RestorePoint) -> [String] {
        let verdict = RestoreVerdict(newest)
        let consent = "A restore of this point needs --\(BackupAccess.acceptLossFlag.name)."
        return ["The newest point has \(newest.summary)."] + verdict.lines
            + (verdict.losses.isEmpty ? [] : [consent])
    }

    // MARK: verify

    private static func verify(_ backup: BackupAccess, _ output: ToolOutput)
        async throws(ToolFailure) -> Int32
    {
        var code = ExitCode.success
        var newest: (chain: ChainListing, sequence: Int64)?
        for chain in try await chains(of: backup) {
            do throws(ToolFailure) {
                if let head = try await verify(chain, of: backup, output), head.pointCount > 0 {
                    newest = (chain, head.newestPointSequence)
                }
            } catch {
                guard case .failed(let reason) = error else { throw error }
                output.error("Chain \(chain.number): \(reason)")
                code = ExitCode.failure
            }
        }
        guard code == ExitCode.success, let newest else { return code }
        let found = try await backup.perform {
            $0.loadPoint(newest.sequence, of: newest.chain, then: $1)
        }
        for line in verdictLines(of: found.point) { output.line(line) }
        return code
    }

    /// Verifies a chain, and returns its last manifest.
    private static func verify(
        _ chain: ChainListing, of backup: BackupAccess, _ output: ToolOutput
    ) async throws(ToolFailure) -> ObjectManifest? {
        let total = chain.sizes.reduce(0, +)
        let (coverage, head): (OffsetCoverage, ObjectManifest?) = try await backup.perform {
            location, then in
            var progress = ProgressIndicator(ofBytes: total, on: output)
            var bytes: Int64 = 0
            location.verify(chain, before: Int64(chain.sizes.count)) { size in
                bytes += size
                progress.report(bytes: bytes, "chain \(chain.number)")
            } then: {
                progress.clear()
                then($0.map { ($0.coverage, $0.head) })
            }
        }
        if let missing = chain.missingObject {
            let newest = head?.newestPointTime ?? .none
            throw .failed(BackupError.missing(missing).naming(nearestPoint: newest).description)
        }
        for (partition, offsets) in coverage.missed {
            output.line(
                "Warning: \(BackupSession.Notice.recordsMissed(partition, offsets).sentence)")
        }
        output.line(
            "Chain \(chain.number) is intact: \(chain.sizes.count) objects, \(TextFormatting.size(total)), "
                + "\(coverage.batchCount) batches, \(head?.pointCount ?? 0) restore points.")
        return head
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
            "Offsets \(offsets.lowerBound.rawValue) to \(offsets.upperBound.rawValue - 1) of \(partition) "
                + "were deleted from the cluster before they were copied. No restore point contains them."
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

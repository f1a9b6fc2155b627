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
        return [
            "clusterId": newest.manifest.clusterID, "chains": entries,
            "newest": newest.time.iso8601,
            "topics": newest.topicCount, "partitions": newest.partitions.count,
            "groups": newest.groupCount, "omissions": newest.state.omissions,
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
        let table = [["CHAIN", "FROM", "TO", "POINTS", "SIZE"]] + rows
        let widths = (0..<5).map { column in TextTable.width(table.map { $0[column] }, least: 7) + 1
        }
        return ["Backup of cluster \(newest.manifest.clusterID)"]
            + TextTable.lines(table, widths: widths)
            + ["The newest point has \(newest.summary)."] + newest.warnings
    }

    // MARK: verify

    private static func verify(_ backup: BackupAccess, _ output: ToolOutput)
        async throws(ToolFailure) -> Int32
    {
        var code = ExitCode.success
        for chain in try await chains(of: backup) {
            do { try await verify(chain, of: backup, output) } catch {
                guard case .failed(let reason) = error else { throw error }
                output.error("Chain \(chain.number): \(reason)")
                code = ExitCode.failure
            }
        }
        return code
    }

    private static func verify(
        _ chain: ChainListing, of backup: BackupAccess, _ output: ToolOutput
    ) async throws(ToolFailure) {
        let total = chain.sizes.reduce(0, +)
        var progress = ProgressIndicator(ofBytes: total, on: output)
        defer { progress.clear() }
        var coverage = OffsetCoverage()
        var (bytes, points, newest): (Int64, Int64, Timestamp) = (0, 0, .none)
        try await backup.forEachObject(
            0..<Int64(chain.sizes.count), of: chain, chunks: { _ in true }
        ) {
            object throws(ToolFailure) in
            do throws(BackupError) {
                try coverage.check(object.manifest, chunks: object.chunks)
            } catch {
                throw .failed(error.naming(nearestPoint: newest).description)
            }
            (points, newest) = (object.manifest.pointCount, object.manifest.newestPointTime)
            bytes += chain.sizes[Int(object.manifest.name.sequence)]
            progress.report(bytes: bytes, "chain \(chain.number)")
        }
        if let missing = chain.missingObject {
            throw .failed(BackupError.missing(missing).naming(nearestPoint: newest).description)
        }
        progress.clear()
        for (partition, offsets) in coverage.missed {
            output.line(
                "Warning: \(BackupSession.Notice.recordsMissed(partition, offsets).sentence)")
        }
        output.line(
            "Chain \(chain.number) is intact: \(chain.sizes.count) objects, \(TextFormatting.size(total)), "
                + "\(coverage.batchCount) batches, \(points) restore points.")
    }
}

extension RestorePoint {
    var summary: String {
        "\(counted(topicCount, "topic")), \(counted(partitions.count, "partition")) and the "
            + "offsets of \(counted(groupCount, "group"))"
    }

    var warnings: [String] { state.omissions.map { "Warning: \($0)" } }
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

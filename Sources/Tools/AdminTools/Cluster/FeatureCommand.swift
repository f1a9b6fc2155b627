internal import ClientRuntime
internal import Metadata
internal import Model
internal import TextFormats
package import ToolKit

/// The `kafka-features` tool, which describes, upgrades and downgrades finalized feature levels (Kafka's
/// `FeatureCommand`).
package enum FeatureCommand: Tool {
    package static let name = "features"
    package static let summary = "Describe, upgrade or downgrade feature levels."
    package static let synopsis =
        "(describe | upgrade | downgrade | disable | version-mapping | feature-dependencies)"
    package static let maxPositionals = 1
    package static let lastValueWins = true
    package static let helpExitCode: Int32 = ExitCode.success
    package static let flags = [
        Flag.bootstrapServer, Flag.bootstrapController, Flag.commandConfig, Flag.zookeeper,
        Flag.json(with: "describe", "version-mapping", "feature-dependencies"),
        Flag("node-id", .value("id"), "With describe: the node to query."),
        Flag("release-version", .value("version"), "Use the feature levels of this release."),
        Flag(
            "feature", .values("name=level"),
            "A feature and its level; with disable, only the name. Repeatable."),
        Flag("metadata", .value("version"), "Deprecated. Use --feature metadata.version=LEVEL."),
        Flag("unsafe", "Downgrade even if metadata is lost."),
        Flag("dry-run", "Validate the change without applying it."),
    ]

    /// The subcommands that change feature levels.
    enum Change: String {
        case upgrade
        case downgrade
        case disable
    }

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        switch arguments.positionals.first {
        case "describe": return try await describe(arguments, host)
        case "version-mapping":
            for line in try FeatureLevels.versionMapping(arguments) { host.output.line(line) }
            return ExitCode.success
        case "feature-dependencies":
            for line in try FeatureLevels.dependencies(arguments) { host.output.line(line) }
            return ExitCode.success
        case let word?:
            guard let change = Change(rawValue: word) else { throw invalidSubcommand(word) }
            return try await run(change, arguments, host)
        case nil: throw invalidSubcommand(nil)
        }
    }
}

// MARK: - Describing

extension FeatureCommand {
    private static func describe(
        _ arguments: Arguments, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let node = try arguments.number("node-id", in: 0...Int64(Int32.max))
        let admin = try await host.admin(arguments)
        let versions = try await requireSuccess(
            await admin.apiVersions(of: node.map { BrokerID(Int32($0)) }))
        if arguments.isJSON {
            host.output.json(json(versions))
        } else {
            for line in lines(versions) { host.output.line(line) }
        }
        await admin.close()
        return ExitCode.success
    }

    private static func json(_ versions: NodeApiVersions) -> JSONValue {
        let features = versions.supportedFeatures.sorted { $0.key < $1.key }.map { name, range in
            FeatureLevels.json(feature: name, level: versions.finalizedFeatures[name] ?? 0)
                .merging(["supportedMinLevel": range.min, "supportedMaxLevel": range.max])
        }
        return [
            "epoch": JSONValue.nonNegative(versions.finalizedEpoch), "features": features,
        ]
    }

    static func lines(_ versions: NodeApiVersions) -> [String] {
        let epoch = versions.finalizedEpoch < 0 ? "-" : String(versions.finalizedEpoch)
        return versions.supportedFeatures.sorted { $0.key < $1.key }.map { name, range in
            let cells: [(title: String, value: String, width: Int)] = [
                ("Feature", name, 40),
                ("SupportedMinVersion", text(range.min, of: name), 15),
                ("SupportedMaxVersion", text(range.max, of: name), 15),
                (
                    "FinalizedVersionLevel", text(versions.finalizedFeatures[name] ?? 0, of: name),
                    15
                ),
                ("Epoch", epoch, 0),
            ]
            return cells.map { "\($0.title): \(TextFormatting.padRight($0.value, $0.width))" }
                .joined(separator: "  ")
        }
    }

    private static func text(_ level: Int16, of feature: String) -> String {
        guard feature == FeatureName.metadataVersion else { return String(level) }
        let name = MetadataVersionName.text(level)
        return name == String(level) ? "UNKNOWN [\(level)]" : name
    }
}

// MARK: - Altering

extension FeatureCommand {
    private static func run(
        _ change: Change, _ arguments: Arguments, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        if arguments.has("metadata") {
            host.output.line(
                "`metadata` flag is deprecated and may be removed in a future release.")
        }
        let updates = try updates(change, arguments)
        let isDryRun = arguments.has("dry-run")
        let admin = try await host.admin(arguments)
        let results = try await requireSuccess(
            await admin.updateFeatures(updates, validateOnly: isDryRun))
        await admin.close()
        return report(results, change, isDryRun: isDryRun, on: host.output)
    }

    /// Returns the feature updates that the arguments request, sorted by feature name.
    static func updates(
        _ change: Change, _ arguments: Arguments
    ) throws(ToolFailure) -> [FeatureUpdate] {
        let wanted: [(name: String, level: Int16)]
        switch change {
        case .disable: wanted = arguments.values("feature").map { ($0, 0) }
        case .upgrade, .downgrade: wanted = try levels(change, arguments)
        }
        guard !wanted.isEmpty else {
            throw .failed("You must specify at least one feature to \(change.rawValue)")
        }
        let kind: FeatureUpdate.Kind =
            switch change {
            case .upgrade: .upgrade
            case .downgrade, .disable:
                arguments.has("unsafe") ? .unsafeDowngrade : .safeDowngrade
            }
        let sorted = wanted.sorted { $0.name < $1.name }
        for (one, next) in zip(sorted, sorted.dropFirst()) where one.name == next.name {
            throw .failed("Feature \(one.name) was specified more than once.")
        }
        return sorted.map { FeatureUpdate($0.name, to: $0.level, kind) }
    }

    private static func levels(
        _ change: Change, _ arguments: Arguments
    ) throws(ToolFailure) -> [(name: String, level: Int16)] {
        if arguments.has("release-version") {
            guard !arguments.has("metadata"), !arguments.has("feature") else {
                throw .failed("Can not specify `release-version` with other feature flags.")
            }
            // An upgrade omits the features that the release disables, and a downgrade sets them to level 0.
            return FeatureLevels.defaults(at: try FeatureLevels.release(arguments))
                .filter { change == .downgrade || $0.level > 0 }
        }
        var levels: [(name: String, level: Int16)] = []
        if let text = arguments.value("metadata") {
            levels.append((FeatureName.metadataVersion, try FeatureLevels.metadataLevel(text)))
        }
        for text in arguments.values("feature") { levels.append(try FeatureLevels.feature(text)) }
        return levels
    }

    static func report(
        _ results: [(update: FeatureUpdate, failure: ClientError?)], _ change: Change,
        isDryRun: Bool,
        on output: ToolOutput
    ) -> Int32 {
        for (update, failure) in results {
            output.line(resultMessage(update, failure, change, isDryRun: isDryRun))
        }
        let failed = results.filter { $0.failure != nil }.count
        guard failed > 0 else { return ExitCode.success }
        output.error("\(failed) out of \(results.count) operation(s) failed.")
        return ExitCode.failure
    }

    private static func resultMessage(
        _ update: FeatureUpdate, _ failure: ClientError?, _ change: Change, isDryRun: Bool
    ) -> String {
        guard let failure else {
            let done =
                change == .disable ? "disabled." : "\(change.rawValue)d to \(update.level)."
            return "\(update.feature) \(isDryRun ? "can be" : "was") \(done)"
        }
        let target = change == .disable ? "" : " to \(update.level)"
        return
            "\(isDryRun ? "Can not" : "Could not") \(change.rawValue) \(update.feature)\(target). "
            + failure.description
    }
}

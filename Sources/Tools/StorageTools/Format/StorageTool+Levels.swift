internal import Metadata
internal import ToolKit

extension StorageTool {
    /// Returns the feature levels that `--release-version` and `--feature` select, with `metadata.version` first.
    static func levels(
        _ arguments: Arguments
    ) throws(ToolFailure) -> [(name: String, level: Int16)] {
        let release = try FeatureLevels.release(arguments)
        var levels = BootstrapRecords.levels(at: MetadataVersion(release))
        for text in arguments.values("feature") {
            let (name, level) = try FeatureLevels.feature(text)
            guard let known = BootstrapRecords.finalizable.first(where: { $0.name == name }) else {
                throw .failed(
                    "Unsupported feature: \(name). Supported features are: "
                        + BootstrapRecords.finalizable.map(\.name).joined(separator: ", "))
            }
            guard known.levels.contains(level) else {
                throw .failed(
                    "Feature \(name) has levels \(known.levels.lowerBound) to "
                        + "\(known.levels.upperBound), not \(level)")
            }
            if name == FeatureName.metadataVersion, arguments.has("release-version") {
                throw .failed(
                    "Use --release-version instead of --feature metadata.version=X to "
                        + "avoid ambiguity.")
            }
            levels.removeAll { $0.name == name }
            levels.append((name, level))
        }
        try checkDependencies(levels)
        // `metadata.version` comes first, because it determines how the other records are read.
        return levels.sorted { a, b in
            let (isA, isB) = (
                a.name == FeatureName.metadataVersion, b.name == FeatureName.metadataVersion
            )
            return isA != isB ? isA : a.name < b.name
        }
    }

    /// Checks that an explicit `kraft.version` matches the quorum type: 0 for static voters, and above 0 for a dynamic
    /// quorum.
    static func checkQuorumLevel(
        _ arguments: Arguments, hasStaticVoters: Bool
    ) throws(ToolFailure) {
        let isDynamic = !hasStaticVoters && quorumFlags.contains(where: arguments.has)
        for text in arguments.values("feature") {
            let (name, level) = try FeatureLevels.feature(text)
            guard name == FeatureName.kraftVersion, (level > 0) != isDynamic else { continue }
            let flags = "--standalone, --initial-controllers or --no-initial-controllers"
            throw .failed(
                isDynamic
                    ? "Cannot set kraft.version to \(level) with \(flags). Remove --feature kraft.version."
                    : "Cannot set kraft.version to \(level) unless controller.quorum.voters is empty and "
                        + "one of \(flags) is given.")
        }
    }

    private static func checkDependencies(
        _ levels: [(name: String, level: Int16)]
    ) throws(ToolFailure) {
        for (name, level) in levels {
            for needed in FeatureName.dependencies(of: name, at: level)
            where levels.first(where: { $0.name == needed.feature })?.level ?? 0 < needed.level {
                throw .failed(
                    "\(name) could not be set to \(level) because it depends on "
                        + "\(needed.feature) level \(needed.level)")
            }
        }
    }
}

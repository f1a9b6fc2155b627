internal import Metadata

extension StorageTool {
    /// Returns the `metadata.version` level of `--release-version`, or the newest level if the flag is absent.
    static func release(_ arguments: Arguments) throws(ToolFailure) -> Int16 {
        guard let text = arguments.value("release-version") else {
            return MetadataVersion.newest.level
        }
        guard let level = MetadataVersionName.level(text) else {
            throw .failed(
                "Unknown metadata.version '\(text)'. Supported metadata.version are: "
                    + MetadataVersionName.range)
        }
        return level
    }

    /// Returns the feature levels that `--release-version` and `--feature` select, with `metadata.version` first.
    static func levels(
        _ arguments: Arguments
    ) throws(ToolFailure) -> [(name: String, level: Int16)] {
        let release = try release(arguments)
        var levels = BootstrapRecords.levels(at: MetadataVersion(release))
        for text in arguments.values("feature") {
            let (name, level) = try feature(text)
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
            let (name, level) = try feature(text)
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

    static func feature(_ text: String) throws(ToolFailure) -> (name: String, level: Int16) {
        let parts = text.split(separator: "=", maxSplits: 1)
        guard parts.count == 2, let level = Int16(parts[1]), level >= 0 else {
            throw .failed("Can't parse feature=level string \(text): level must be a number")
        }
        return (String(parts[0]), level)
    }

    static func versionMapping(_ arguments: Arguments) throws(ToolFailure) -> [String] {
        let release = try release(arguments)
        var levels: [(name: String, level: Int16)] = [
            (FeatureName.metadataVersion, release), (FeatureName.kraftVersion, 1),
        ]
        levels += BootstrapRecords.levels(at: MetadataVersion(release)).filter {
            $0.name != FeatureName.metadataVersion
        }
        guard arguments.isJSON else { return levels.map { label($0.name, $0.level) } }
        let features = levels.map { FeatureCommand.json(feature: $0.name, level: $0.level) }
        let document: JSONOutputValue = ["features": features]
        return [document.rendered]
    }

    static func dependencies(_ arguments: Arguments) throws(ToolFailure) -> [String] {
        let wanted = arguments.values("feature")
        guard !wanted.isEmpty else { throw .usage("argument --feature/-f is required") }
        var lines: [String] = []
        var features: [JSONOutputValue] = []
        for text in wanted {
            let (name, level) = try feature(text)
            guard BootstrapRecords.finalizable.contains(where: { $0.name == name }) else {
                throw .failed("Unknown feature: \(name)")
            }
            let needed = FeatureName.dependencies(of: name, at: level)
            let dependencies = needed.map {
                FeatureCommand.json(feature: $0.feature, level: $0.level)
            }
            features.append(
                FeatureCommand.json(feature: name, level: level).merging([
                    "dependencies": dependencies
                ]))
            if needed.isEmpty {
                lines.append("\(label(name, level)) has no dependencies.")
            } else {
                lines.append("\(label(name, level)) requires:")
                lines += needed.map { "    \(label($0.feature, $0.level))" }
            }
        }
        let document: JSONOutputValue = ["features": features]
        return arguments.isJSON ? [document.rendered] : lines
    }

    private static func label(_ feature: String, _ level: Int16) -> String {
        guard feature == FeatureName.metadataVersion else { return "\(feature)=\(level)" }
        return "\(feature)=\(level) (\(MetadataVersionName.text(level)))"
    }
}

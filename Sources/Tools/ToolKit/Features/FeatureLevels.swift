internal import Metadata
package import TextFormats

/// The parsing and printing of feature levels, which the `storage` and `features` tools share.
package enum FeatureLevels {
    /// Returns the `metadata.version` level of `--release-version`, or that of a new cluster if the flag is absent.
    package static func release(_ arguments: Arguments) throws(ToolFailure) -> Int16 {
        guard let text = arguments.value("release-version") else {
            return MetadataVersion.defaultForNewCluster.level
        }
        return try metadataLevel(text)
    }

    /// Returns the `metadata.version` level of a release name.
    package static func metadataLevel(_ text: String) throws(ToolFailure) -> Int16 {
        guard let level = MetadataVersionName.level(text) else {
            throw .failed(
                "Unknown metadata.version '\(text)'. Supported metadata.version are: "
                    + MetadataVersionName.range)
        }
        return level
    }

    package static func feature(_ text: String) throws(ToolFailure) -> (name: String, level: Int16)
    {
        let parts = text.split(separator: "=", maxSplits: 1)
        guard parts.count == 2, let level = Int16(parts[1]), level >= 0 else {
            throw .failed("Can't parse feature=level string \(text): level must be a number")
        }
        return (String(parts[0]), level)
    }

    /// The features that a release sets, in Kafka's order.
    private static let mappedFeatures = [
        FeatureName.metadataVersion, FeatureName.kraftVersion, FeatureName.transactionVersion,
        FeatureName.groupVersion, FeatureName.eligibleLeaderReplicas, FeatureName.shareVersion,
        FeatureName.streamsVersion,
    ]

    /// The `metadata.version` level (3.9-IV0) from which `kraft.version` defaults to 1.
    private static let dynamicQuorumRelease: Int16 = 21

    /// Returns the default level of each feature in `release`. A feature that the release disables has the level 0.
    package static func defaults(at release: Int16) -> [(name: String, level: Int16)] {
        let enabled =
            BootstrapRecords.levels(at: MetadataVersion(release))
            + [(name: FeatureName.kraftVersion, level: release >= dynamicQuorumRelease ? 1 : 0)]
        return mappedFeatures.map { name in
            (name: name, level: enabled.first { $0.name == name }?.level ?? 0)
        }
    }

    package static func versionMapping(_ arguments: Arguments) throws(ToolFailure) -> [String] {
        let release = try release(arguments)
        let levels = defaults(at: release)
        guard arguments.isJSON else {
            let text = arguments.value("release-version") ?? MetadataVersionName.text(release)
            return ["\(FeatureName.metadataVersion)=\(release) (\(text))"]
                + levels.dropFirst().map { label($0.name, $0.level) }
        }
        let features = levels.map { json(feature: $0.name, level: $0.level) }
        let document: JSONValue = ["features": features]
        return [document.rendered]
    }

    package static func dependencies(_ arguments: Arguments) throws(ToolFailure) -> [String] {
        let wanted = arguments.values("feature")
        guard !wanted.isEmpty else { throw .usage("argument --feature/-f is required") }
        var lines: [String] = []
        var features: [JSONValue] = []
        for text in wanted {
            let (name, level) = try feature(text)
            guard BootstrapRecords.finalizable.contains(where: { $0.name == name }) else {
                throw .failed("Unknown feature: \(name)")
            }
            let needed = FeatureName.dependencies(of: name, at: level)
            let dependencies = needed.map {
                json(feature: $0.feature, level: $0.level)
            }
            features.append(
                json(feature: name, level: level).merging([
                    "dependencies": dependencies
                ]))
            if needed.isEmpty {
                lines.append("\(label(name, level)) has no dependencies.")
            } else {
                lines.append("\(label(name, level)) requires:")
                lines += needed.map { "    \(label($0.feature, $0.level))" }
            }
        }
        let document: JSONValue = ["features": features]
        return arguments.isJSON ? [document.rendered] : lines
    }

    /// A feature level as `--json` prints it. Only known levels of `metadata.version` have a release name.
    package static func json(feature: String, level: Int16) -> JSONValue {
        let release = MetadataVersionName.text(level)
        let isNamed = feature == FeatureName.metadataVersion && release != String(level)
        return [
            "name": feature, "level": level,
            "release": isNamed ? release : String?.none,
        ]
    }

    private static func label(_ feature: String, _ level: Int16) -> String {
        guard feature == FeatureName.metadataVersion else { return "\(feature)=\(level)" }
        return "\(feature)=\(level) (\(MetadataVersionName.text(level)))"
    }
}

internal import Configuration
internal import Health
internal import Metadata
internal import Model
internal import Telemetry

/// The warnings about metadata from an older Kafka release, which a node logs once after each start: the functions that
/// the feature levels do not enable, and the stored configs that have no effect.
struct OutdatedMetadataReport {
    /// The maximum number of topic configs that the report names, and of topics that it names for each config.
    private static let namesMax = 20

    let image: MetadataImage

    func write(to log: Log) {
        let missing = missingFunctions
        if !missing.isEmpty {
            let target = MetadataVersionName.text(MetadataVersion.defaultForNewCluster.level)
            log.warn(
                "metadataVersionOutdated",
                [
                    "metadataVersion": MetadataVersionName.text(image.metadataVersion.level),
                    "lacks": missing.joined(separator: ", "),
                    "remedy": Remedy.upgradeFeatures(to: String(target.prefix { $0 != "-" })),
                ])
        }
        for (name, resource, cause) in ignoredTopicConfigs + removedBrokerConfigs {
            log.warn(
                "storedConfigIgnored",
                [
                    "config": name, "resource": resource, "cause": cause,
                    "remedy": Remedy.replaceIgnoredConfig,
                ])
        }
    }

    /// The functions that a new cluster has and this cluster lacks. Empty unless `metadata.version` is old, because an
    /// operator who disables a feature of a current cluster does so on purpose.
    private var missingFunctions: [String] {
        let version = image.metadataVersion
        guard version < .defaultForNewCluster else { return [] }
        let functions: [(name: String, isEnabled: Bool)] = [
            ("group offsets after topics --undelete", version.hasExtensibleCoordinatorRecords),
            ("SCRAM users", version.hasScramCredentials),
            ("delegation tokens", version.hasDelegationTokens),
            ("the handling of a failed log directory", version.hasDirectories),
            ("the consumer group protocol", image.level(of: FeatureName.groupVersion) > 0),
            ("transaction protocol 2", image.level(of: FeatureName.transactionVersion) > 1),
            ("eligible leader replicas", image.level(of: FeatureName.eligibleLeaderReplicas) > 0),
            ("share groups", image.level(of: FeatureName.shareVersion) > 0),
            ("streams groups", image.level(of: FeatureName.streamsVersion) > 0),
            ("cordoned log directories", version.hasCordonedDirectories),
        ]
        return functions.filter { !$0.isEnabled }.map(\.name)
    }

    private var ignoredTopicConfigs: [(name: String, resource: String, cause: String)] {
        let overrides = image.configuredResources(of: .topic).map {
            ($0.name.text, image.dictionary(of: $0))
        }
        // `InvalidConfigReport` reports the invalid values of known configs.
        let unknown = IgnoredTopicConfig.all(in: overrides).filter {
            SettingTables.topic($0.name) == nil
        }
        return unknown.prefix(Self.namesMax).map { config in
            let shown = config.topics.prefix(Self.namesMax)
            let more = config.topics.count - shown.count
            let list = shown.joined(separator: ", ") + (more > 0 ? " and \(more) more" : "")
            return (config.name, "topic \(list)", config.cause)
        }
    }

    /// The dynamic broker configs that Kafka 4 has removed. Other unknown names may belong to plug-ins.
    private var removedBrokerConfigs: [(name: String, resource: String, cause: String)] {
        ([ConfigResource(.broker, "")] + image.configuredResources(of: .broker)).flatMap {
            resource in
            let label = resource.name.isEmpty ? "all brokers" : "broker \(resource.name.text)"
            return image.dictionary(of: resource).keys.sorted().compactMap { name in
                SettingTables.removalHint(ofBrokerSetting: name).map { (name, label, $0) }
            }
        }
    }
}

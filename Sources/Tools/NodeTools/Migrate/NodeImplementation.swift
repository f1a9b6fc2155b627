internal import ClientRuntime
internal import Metadata
internal import ToolKit

/// The software that a node runs, derived from its ApiVersions response.
enum NodeImplementation: Hashable, Sendable {
    case martlet
    /// `newestMetadataVersion` is the highest level that the node supports, which identifies its release.
    case kafka(newestMetadataVersion: Int16?)
    case unknown(reason: String)

    init(_ versions: NodeApiVersions) {
        let features = versions.supportedFeatures
        self =
            versions.isMartlet
            ? .martlet : .kafka(newestMetadataVersion: features[FeatureName.metadataVersion]?.max)
    }

    /// Kafka 4.0-IV0. A node that does not support this level is older than Kafka 4.
    private static let firstLevelOfKafka4: Int16 = 22

    var isKafka3: Bool {
        guard case .kafka(let level?) = self else { return false }
        return level < Self.firstLevelOfKafka4
    }

    /// The name for scripts.
    var name: String {
        switch self {
        case .martlet: "martlet"
        case .kafka: "kafka"
        case .unknown: "unknown"
        }
    }

    /// The name for people, such as `Kafka 4.3`.
    var title: String {
        switch self {
        case .martlet: "Martlet"
        case .kafka(let level?) where level <= MetadataVersion.newest.level:
            "Kafka \(MetadataVersionName.text(level).prefix { $0 != "-" })"
        case .kafka: "Kafka"
        case .unknown: "unknown"
        }
    }
}

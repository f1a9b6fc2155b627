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

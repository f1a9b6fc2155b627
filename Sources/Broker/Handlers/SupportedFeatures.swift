internal import Metadata

/// The features and level ranges that this build supports, as advertised in ApiVersions (KIP-584).
enum SupportedFeatures {
    static let all = BootstrapRecords.finalizable
}

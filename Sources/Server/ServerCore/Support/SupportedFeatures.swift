package import Metadata

/// The features and level ranges that this build supports, as advertised in ApiVersions (KIP-584).
package enum SupportedFeatures {
    package static let all = BootstrapRecords.finalizable
}

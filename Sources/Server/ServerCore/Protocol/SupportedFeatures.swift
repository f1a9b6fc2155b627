public import Metadata

/// The features and level ranges that this build supports, as advertised in ApiVersions (KIP-584).
public enum SupportedFeatures {
    public static let all = BootstrapRecords.finalizable
}

package import WireMessages

/// The parts of DescribeConfigs responses that depend only on the broker's settings. A shard keeps these parts until
/// the settings change, because resolving them costs far more than the rest of a request.
package struct DescribedConfigs {
    package typealias Config = DescribeConfigsResponse.DescribeConfigsResourceResult

    /// The fields of a request that change the description of a config.
    package struct Format: Hashable {
        let includesSynonyms: Bool
        let includesDocumentation: Bool

        package init(_ request: DescribeConfigsRequest) {
            includesSynonyms = request.includeSynonyms
            includesDocumentation = request.includeDocumentation
        }
    }

    /// The listed configs of this broker.
    package var broker: [Format: [Config]] = [:]
    /// The configs of a topic without overrides, in the order of the settings table. An unlisted config is nil.
    package var topicDefaults: [Format: [Config?]] = [:]

    package init() {}
}

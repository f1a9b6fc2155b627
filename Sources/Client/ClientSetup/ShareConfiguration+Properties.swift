internal import Model
package import ClientRuntime
package import Settings
package import TextFormats

extension ShareConfiguration {
    package static let settings: [FieldSetting<Self>] = [
        .init(\.minBytes, .int("fetch.min.bytes", minimum: 0)),
        .init(\.maxWait, .protocolTimeout("fetch.max.wait.ms")),
        .init(\.maxBytes, .int("fetch.max.bytes", minimum: 0)),
        .init(\.maxPollRecords, .int("max.poll.records", minimum: 0).map { max($0, 1) }),
        .init(\.maxPollInterval, .interval("max.poll.interval.ms")),
        .init(\.checksCRC, .boolean("check.crcs")),
        .init(\.allowsAutoTopicCreation, .boolean("allow.auto.create.topics")),
        .init(\.rack, .identifier("client.rack")),
        .init(
            \.acknowledgementMode,
            .choice(
                "share.acknowledgement.mode",
                of: [("implicit", .implicit), ("explicit", .explicit)])),
        .init(
            \.acquireMode,
            .choice(
                "share.acquire.mode",
                of: [("batch_optimized", .batchOptimized), ("record_limit", .recordLimit)])),
    ]

    /// Applies the supported share consumer properties, except `group.id`.
    ///
    /// - Returns: The names of the properties that this method does not read.
    @discardableResult
    package mutating func update(from properties: Properties) throws(ConfigError) -> [String] {
        _ = try GroupConfiguration.idSetting.parse(groupID.text)
        return try SettingsReader(properties).update(&self, by: Self.settings)
    }
}

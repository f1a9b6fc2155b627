internal import Model
package import ClientRuntime
package import Settings
package import TextFormats

extension ConsumerConfiguration {
    package static let settings: [FieldSetting<Self>] = [
        .init(\.isolationLevel, IsolationLevel.setting),
        .init(\.minBytes, .int("fetch.min.bytes", minimum: 0)),
        .init(\.maxWait, .protocolTimeout("fetch.max.wait.ms")),
        .init(\.maxBytes, .int("fetch.max.bytes", minimum: 0)),
        .init(\.partitionMaxBytes, .int("max.partition.fetch.bytes", minimum: 0)),
        .init(\.checksCRC, .boolean("check.crcs")),
        .init(\.allowsAutoTopicCreation, .boolean("allow.auto.create.topics")),
        .init(\.rack, .identifier("client.rack")),
        .init(\.offsetReset, offsetResetSetting),
    ]

    /// The `by_duration:` strategy is that of KIP-1106.
    private static let offsetResetSetting = ConfigKey<OffsetReset>(
        "auto.offset.reset", allowed: "earliest, latest, none or by_duration:PnDTnHnMnS"
    ) { text in
        let named: [String: OffsetReset] = [
            "earliest": .earliest, "latest": .latest, "none": .none,
        ]
        guard text.hasPrefix("by_duration:") else { return named[text.lowercased()] }
        let age = ISO8601Duration.parse(String(text.dropFirst("by_duration:".count)))
        return age.flatMap { $0 >= .zero ? .byDuration($0) : nil }
    }

    /// Applies the supported consumer properties, except those of the group.
    ///
    /// - Returns: The names of the properties that this method does not read.
    @discardableResult
    package mutating func update(from properties: Properties) throws(ConfigError) -> [String] {
        try SettingsReader(properties).update(&self, by: Self.settings)
    }
}

extension IsolationLevel {
    package static let setting = ConfigKey<Self>(
        "isolation.level", allowed: "read_committed or read_uncommitted"
    ) {
        ["read_committed": .readCommitted, "read_uncommitted": .readUncommitted][$0]
    }
}

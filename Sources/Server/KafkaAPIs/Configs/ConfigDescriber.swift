internal import Configuration
internal import RequestDispatch
internal import WireMessages

/// Converts the settings of a resource to the configs of a DescribeConfigs response, in the format of one request.
struct ConfigDescriber {
    typealias Config = DescribedConfigs.Config

    private static let topicSettingPositions = Dictionary(
        uniqueKeysWithValues: SettingTables.topic.enumerated().map { ($1.name, $0) })

    let settings: BrokerSettings
    let request: DescribeConfigsRequest

    /// Returns the configs of the entries that a response lists.
    func listed(_ entries: [DescribedConfigEntry]) -> [Config] { entries.compactMap(config) }

    /// Returns the configs of this broker.
    func broker(_ described: inout DescribedConfigs) -> [Config] {
        let format = DescribedConfigs.Format(request)
        let configs = described.broker[format] ?? listed(settings.brokerEntries)
        described.broker[format] = configs
        return configs
    }

    /// Returns the configs of a topic. Only the overridden settings are resolved for each topic.
    func topic(_ overrides: [String: String], _ described: inout DescribedConfigs) -> [Config] {
        let format = DescribedConfigs.Format(request)
        var configs =
            described.topicDefaults[format]
            ?? SettingTables.topic.map { settings.topicEntry(of: $0, [:]).flatMap(config) }
        described.topicDefaults[format] = configs
        for name in overrides.keys {
            guard let position = Self.topicSettingPositions[name] else { continue }
            let entry = settings.topicEntry(of: SettingTables.topic[position], overrides)
            configs[position] = entry.flatMap(config)
        }
        return configs.compactMap(\.self)
    }

    /// Returns nil for an entry that a response omits. As in Kafka, a throttle is listed only if it is set, because
    /// tools take any value for a throttle in effect.
    private func config(_ entry: DescribedConfigEntry) -> Config? {
        let isListed =
            entry.source != .defaultConfig
            || entry.setting?.isInternal != true
                && !SettingTables.throttleNames.contains(entry.name)
        return isListed ? Config(entry, request) : nil
    }
}

extension DescribeConfigsResponse.DescribeConfigsResourceResult {
    fileprivate init(_ entry: DescribedConfigEntry, _ request: DescribeConfigsRequest) {
        self.init()
        let isSensitive = entry.isSensitive
        name = entry.name
        value = isSensitive ? nil : entry.value
        readOnly = entry.isReadOnly
        configSource = entry.source.rawValue
        self.isSensitive = isSensitive
        // 0 is the type UNKNOWN.
        configType = entry.setting?.kind.rawValue ?? 0
        documentation = request.includeDocumentation ? entry.setting?.documentation : nil
        guard request.includeSynonyms else { return }
        synonyms = entry.synonyms.map {
            DescribeConfigsResponse.DescribeConfigsSynonym(
                name: $0.name, value: isSensitive ? nil : $0.value, source: $0.source.rawValue)
        }
    }
}

public import TextFormats

/// A source of externalized configuration values: `${env:NAME}`, `${file:/path:key}` or `${directory:/path:name}`
/// (KIP-297, KIP-421, KIP-887). The text before the first colon is a provider name listed in `config.providers`.
public struct ConfigProvider: Hashable, Sendable {
    /// The provider type. The raw value is the name of Kafka's provider class.
    public enum ProviderType: String, CaseIterable, Sendable {
        /// A provider that reads environment variables.
        case environment = "EnvVarConfigProvider"
        /// The provider that reads values from a properties file.
        case file = "FileConfigProvider"
        /// The provider that reads each value from its own file in a directory.
        case directory = "DirectoryConfigProvider"
    }

    /// The name with which variables refer to the provider, from `config.providers`.
    public let name: String
    /// The source from which the provider reads values.
    public let providerType: ProviderType
    /// The allowlist: a pattern for environment variable names, or the allowed paths. Nil means no restriction.
    public let limit: String?

    static let package = "org.apache.kafka.common.config.provider."

    /// Creates the named provider from the `config.providers.<name>.*` properties.
    init(_ name: String, _ properties: Properties) throws(ConfigError) {
        let key = "config.providers.\(name)"
        let className = properties[key + ".class"]?.trimmed
        let providerType = ProviderType.allCases.first { Self.package + $0.rawValue == className }
        guard let providerType else {
            let known = ProviderType.allCases.map { Self.package + $0.rawValue }
            throw ConfigError(
                key + ".class", value: className, allowed: "one of " + known.joined(separator: ", ")
            )
        }
        self.name = name
        self.providerType = providerType
        let limit = providerType == .environment ? "allowlist.pattern" : "allowed.paths"
        self.limit = properties["\(key).param.\(limit)"].flatMap { $0.trimmed.isEmpty ? nil : $0 }
    }
}

extension Properties {
    /// Returns the properties with variables replaced by their values. A variable with an unknown provider is
    /// unchanged.
    ///
    /// - Parameter lookUp: Returns the value for a path and key, or nil if none exists. The path is empty if omitted.
    /// - Throws: ``ConfigError`` if the settings of a provider are invalid, or the error of `lookUp`.
    public func resolvingVariables(
        by lookUp: (
            _ provider: ConfigProvider, _ path: String, _ key: String
        ) throws(ConfigError) -> String?
    ) throws(ConfigError) -> Properties {
        let names = SettingKind.entries(self["config.providers"] ?? "").filter { !$0.isEmpty }
        guard !names.isEmpty else { return self }
        var providers: [String: ConfigProvider] = [:]
        for name in names { providers[name] = try ConfigProvider(name, self) }
        var resolved = self
        for setting in keys where !setting.hasPrefix("config.providers") {
            guard let text = self[setting] else { continue }
            resolved[setting] = try Self.replaced(text) { variable throws(ConfigError) in
                let parts = variable.split(
                    separator: ":", maxSplits: 2, omittingEmptySubsequences: false
                ).map(String.init)
                guard parts.count > 1, let provider = providers[parts[0]] else { return nil }
                let path = parts.count > 2 ? parts[1] : ""
                if let value = try lookUp(provider, path, parts[parts.count - 1]) { return value }
                throw ConfigError(
                    setting, value: text, allowed: "a variable that its config provider can resolve"
                )
            }
        }
        return resolved
    }

    /// Replaces each `${…}` variable with the text that `value` returns for it. If `value` returns nil, the variable is
    /// left unchanged. Substitution is not recursive.
    private static func replaced(
        _ text: String, by value: (Substring) throws(ConfigError) -> String?
    ) throws(ConfigError) -> String {
        var result = ""
        var rest = text[...]
        while let start = rest.firstRange(of: "${"),
            let end = rest[start.upperBound...].firstIndex(of: "}")
        {
            result += rest[..<start.lowerBound]
            result +=
                try value(rest[start.upperBound..<end]) ?? String(rest[start.lowerBound...end])
            rest = rest[rest.index(after: end)...]
        }
        return result + rest
    }
}

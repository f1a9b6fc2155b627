/// The table of a plug-in's settings, which validates and documents them. It corresponds to Kafka's `ConfigDef`.
public struct ConfigDefinition: Sendable, ExpressibleByArrayLiteral {
    public let keys: [any AnyConfigKey]

    public init(_ keys: [any AnyConfigKey]) { self.keys = keys }

    public init(arrayLiteral keys: any AnyConfigKey...) { self.keys = keys }

    public static func + (a: Self, b: Self) -> Self { Self(a.keys + b.keys) }

    public var entries: [ConfigEntry] { keys.map(\.entry) }

    /// Returns one problem for each invalid or missing setting. Unknown settings are ignored, as in Kafka.
    public func validate(_ properties: [String: String]) -> [ConfigProblem] {
        keys.compactMap { key in
            let (name, text) = (key.entry.name, properties[key.entry.name])
            guard let invalid = key.check(text) else { return nil }
            guard let text else {
                return ConfigProblem(
                    name, "Missing required configuration \"\(name)\" which has no default value.")
            }
            let shown = isSecret(name) ? Password.mask : text
            return ConfigProblem(
                name, "Invalid value \(shown) for configuration \(name): \(invalid.reason)")
        }
    }

    /// Validates `properties`. Throws an error of the kind `config` that lists all problems.
    public func parse(_ properties: [String: String]) throws(ConnectError) -> Config {
        let problems = validate(properties)
        guard problems.isEmpty else { throw ConnectError(problems) }
        return Config(properties: properties, definition: self)
    }

    /// Returns `properties` with the values of secrets replaced by `Password.mask`.
    public func masked(_ properties: [String: String]) -> [String: String] {
        Dictionary(
            uniqueKeysWithValues: properties.map {
                ($0.key, isSecret($0.key) ? Password.mask : $0.value)
            })
    }

    /// Returns whether a setting is secret. The name decides for a setting that the table does not define.
    public func isSecret(_ name: String) -> Bool {
        if let key = keys.first(where: { $0.entry.name == name }) { return key.entry.isSecret }
        let words = name.lowercased().split { $0 == "." || $0 == "_" || $0 == "-" }
        return words.contains {
            ["password", "secret", "token", "jaas", "credentials"].contains($0)
        }
            || name.hasSuffix("keystore.key") || name.hasSuffix("user.info")
    }
}

/// A validation error of one setting.
public struct ConfigProblem: Error, Hashable, Sendable {
    /// The name of the setting.
    public var name: String
    /// A complete sentence that names the setting.
    public var message: String

    public init(_ name: String, _ message: String) {
        self.name = name
        self.message = message
    }
}

extension ConnectError {
    /// Creates an error of the kind `config` that lists `problems`.
    public init(_ problems: [ConfigProblem]) {
        self.init(.config, problems.map(\.message).joined(separator: " "))
    }
}

/// A plug-in's settings, which have passed the validation of its `ConfigDefinition`.
public struct Config: Sendable, CustomStringConvertible {
    /// All settings as text, including those that the definition does not list.
    public let properties: [String: String]
    let definition: ConfigDefinition

    /// The value of a setting, which must be in the definition. Each access parses the text again.
    public subscript<Parsed>(key: ConfigKey<Parsed>) -> Parsed {
        do { return try key.read(properties[key.name]) } catch {
            preconditionFailure(
                "The setting \(key.name) is missing from the plug-in's ConfigDefinition.")
        }
    }

    /// Returns the settings whose names start with `prefix`, with the prefix removed.
    public func properties(withPrefix prefix: String) -> [String: String] {
        let matches = properties.filter { $0.key.utf8.starts(with: prefix.utf8) }
        let pairs = matches.map {
            (String(decoding: $0.key.utf8.dropFirst(prefix.utf8.count), as: UTF8.self), $0.value)
        }
        return Dictionary(pairs) { first, _ in first }
    }

    /// The settings in sorted order, with secrets masked.
    public var description: String {
        definition.masked(properties).map { "\($0.key)=\($0.value)" }.sorted().joined(
            separator: ", ")
    }
}

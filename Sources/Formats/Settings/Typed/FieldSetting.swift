package import TextFormats

/// A setting whose value is stored in a field of `Target`. An array of these is the table of a configuration type, and
/// the initial values of the fields are the defaults.
package struct FieldSetting<Target>: Sendable {
    package let entry: Setting
    fileprivate let assign: @Sendable (String, inout Target) throws(InvalidValue) -> Void

    package init<Value>(
        _ field: any WritableKeyPath<Target, Value> & Sendable, _ key: ConfigKey<Value>
    ) {
        entry = key.entry
        assign = { text, target throws(InvalidValue) in target[keyPath: field] = try key.read(text)
        }
    }

    package init<Value>(
        _ field: any WritableKeyPath<Target, Value?> & Sendable, _ key: ConfigKey<Value>
    ) {
        entry = key.entry
        assign = { text, target throws(InvalidValue) in target[keyPath: field] = try key.read(text)
        }
    }
}

/// A reader of the settings that share a prefix. Its methods take names without the prefix, and its errors include it.
package struct SettingsReader {
    package let prefix: String
    /// The text of each setting, including blank values, by its name without the prefix.
    package let allValues: [String: String]
    private let values: [String: String]

    /// - Parameter ignoresEmpty: Whether a setting with a blank value counts as unset.
    package init(_ properties: Properties, prefix: String = "", ignoresEmpty: Bool = false) {
        self.prefix = prefix
        allValues = properties.values.withPrefix(prefix)
        values = allValues.filter { !ignoresEmpty || !$0.value.trimmed.isEmpty }
    }

    /// The text of a setting without surrounding whitespace, or nil if the setting is unset.
    package subscript(name: String) -> String? { values[name]?.trimmed }

    /// Returns the value of a setting, or nil if the setting is unset.
    package func read<Value>(_ key: ConfigKey<Value>) throws(ConfigError) -> Value? {
        guard let text = values[key.name] else { return nil }
        do { return try key.read(text) } catch {
            throw key.entry.renamed(prefix + key.name).error(text, error)
        }
    }

    /// Stores the configured settings of `table` in `target`. If two settings have the same field, the later one wins.
    ///
    /// - Returns: The sorted names of the settings that the table does not define.
    @discardableResult
    package func update<Target>(_ target: inout Target, by table: [FieldSetting<Target>])
        throws(ConfigError) -> [String]
    {
        for setting in table {
            let entry = setting.entry
            guard let text = values[entry.name] else { continue }
            do { try setting.assign(text, &target) } catch {
                throw entry.renamed(prefix + entry.name).error(text, error)
            }
        }
        return Set(values.keys).subtracting(table.map(\.entry.name)).sorted()
    }

    /// Returns the error for a setting whose value is not `allowed`, which is a phrase that follows "must be".
    package func invalid(_ name: String, allowed: String) -> ConfigError {
        ConfigError(prefix + name, value: self[name], allowed: allowed)
    }
}

/// A declaration of the settings that a plug-in reads. For any other setting in the plug-in's config, the worker warns
/// that the setting has no effect (docs/design/connect.md). A name that ends with a dot stands for all names with that
/// prefix.
public struct SettingUsage: Sendable {
    /// A condition under which some settings have no effect.
    public struct Rule: Sendable {
        let names: [String]
        let reason: String
        /// True if the settings are not implemented. A prefix in `names` then matches only unknown settings.
        var isUnsupported = false
        /// The value that causes no warning, because the plug-in always behaves as this value requests.
        var harmlessValue: String?
        let applies: @Sendable (Config) -> Bool

        /// Returns a rule for settings that have no effect unless `isMet` returns true.
        ///
        /// - Parameter condition: The end of the warning's sentence "It applies only if ...".
        public static func requires(
            _ names: String..., if condition: String, _ isMet: @escaping @Sendable (Config) -> Bool
        ) -> Rule {
            Rule(names: names, reason: "It applies only if \(condition).") { !isMet($0) }
        }

        /// Returns a rule for settings of the Java plug-in that are not implemented. `reason` is a complete sentence.
        ///
        /// - Parameter value: A value that causes no warning, because the plug-in always behaves accordingly.
        public static func unsupported(
            _ names: String..., unless value: String? = nil, reason: String
        ) -> Rule {
            Rule(names: names, reason: reason, isUnsupported: true, harmlessValue: value) { _ in
                true
            }
        }
    }

    /// The settings that the plug-in reads although its `ConfigDefinition` does not list them.
    public var unlisted: [String]
    /// The rules that state when a setting has an effect.
    public var rules: [Rule]
    /// A function that returns the names of further settings that the plug-in reads, given the configured values.
    public var derivedNames: @Sendable ([String: String]) -> [String] = { _ in [] }

    /// Creates a description of how a plug-in uses its settings.
    public init(unlisted: [String] = [], rules: [Rule] = []) {
        (self.unlisted, self.rules) = (unlisted, rules)
    }

    /// Returns true if `name` equals a pattern, or if `name` starts with a pattern that ends with a dot.
    package static func matches(_ name: String, _ patterns: [String]) -> Bool {
        patterns.contains { $0.hasSuffix(".") ? name.hasPrefix($0) : name == $0 }
    }
}

/// A message about a setting that is valid, but has no effect.
package struct SettingWarning: Hashable, Sendable {
    package let name: String
    package let message: String

    package init(_ name: String, message: String) { (self.name, self.message) = (name, message) }

    /// Creates the warning about a known setting. `reason` consists of complete sentences.
    package init(_ name: String, reason: String) {
        self.init(name, message: "The setting \(name) has no effect. \(reason)")
    }

    /// Creates the warning about an unknown setting. Neither `name` nor `known` includes `prefix`.
    package init(unknown name: String, among known: [String], prefix: String) {
        self.name = prefix + name
        message = Setting.unknownNameWarning(name, among: known, prefix: prefix)
    }
}

extension PluginDescriptor {
    /// Returns a warning for each of `properties` that has no effect, or no warning if the plug-in declares no usage.
    ///
    /// - Parameters:
    ///   - prefix: The prefix that the names have in the connector's settings, such as `value.converter.`.
    ///   - others: The settings among `properties` that the worker reads.
    package func warnings(about properties: [String: String], prefix: String, others: [String])
        -> [SettingWarning]
    {
        guard let usage else { return [] }
        let entries = config.entries
        let known = entries.map(\.name) + usage.unlisted + usage.derivedNames(properties) + others
        // Skip the rules if any setting is invalid, because they need parsed settings. Validation reports the error.
        let rules =
            config.validate(properties).isEmpty
            ? usage.rules.filter { $0.applies(Config(validated: properties, by: config)) } : []
        return properties.sorted(by: <).compactMap { name, value in
            let isKnown = SettingUsage.matches(name, known)
            let rule = rules.first {
                $0.isUnsupported && isKnown
                    ? $0.names.contains(name) : SettingUsage.matches(name, $0.names)
            }
            if let rule {
                let defaultText =
                    rule.harmlessValue ?? entries.first { $0.name == name }?.defaultText
                return value.trimmedAsInJava.lowercased() == defaultText?.lowercased()
                    ? nil : SettingWarning(prefix + name, reason: rule.reason)
            }
            guard !isKnown else { return nil }
            return SettingWarning(
                unknown: name, among: known.filter { !$0.hasSuffix(".") }, prefix: prefix)
        }
    }
}

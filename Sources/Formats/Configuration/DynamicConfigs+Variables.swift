public import TextFormats

/// A function that replaces the config provider variables in `properties`, using the providers that they define. It
/// may read files and the environment.
public typealias PropertyResolver =
    @Sendable (_ properties: Properties) throws(ConfigError) -> Properties

extension DynamicConfigs {
    /// Substitutes the config provider variables in these configs (KIP-421). The providers may be defined in
    /// `server.properties` or in either dynamic layer.
    ///
    /// - Returns: The result for each value that has a variable, keyed by the original value, and an error for each
    ///   value that could not be resolved.
    public func resolveVariables(
        over settings: BrokerSettings, by resolver: PropertyResolver
    ) -> (resolved: [String: String], problems: [ConfigError]) {
        var providers = Properties()
        for layer in [settings.fromFile, clusterDefault, perBroker] {
            for name in layer.keys.sorted() where name.hasPrefix("config.providers") {
                providers[name] = layer[name]
            }
        }
        var resolved: [String: String] = [:]
        var problems: [ConfigError] = []
        for (name, value) in entriesWithVariables {
            var properties = providers
            properties[name] = value
            do throws(ConfigError) {
                resolved[value] = try resolver(properties)[name]
            } catch {
                // The text around the variable may be a secret, as in a JAAS configuration.
                let hidden = ConfigError(name, value: Password.mask, allowed: error.allowed)
                problems.append(error.name == name ? hidden : error)
            }
        }
        return (resolved, problems)
    }
}

package import ConnectAPI

extension Config {
    /// Returns a validation problem for each unsupported setting of the Java connector that the user has configured.
    /// These settings change or protect data, so the connector cannot ignore them.
    ///
    /// - Parameter settings: the unsupported names, each with its accepted values. A name that ends in `*` is a prefix.
    package func problems(unsupported settings: KeyValuePairs<String, [String]>) -> [ConfigProblem]
    {
        properties.sorted(by: <).compactMap { name, text in
            let value = text.trimmedAsInJava.lowercased()
            let rule = settings.first {
                $0.key.hasSuffix("*") ? name.hasPrefix($0.key.dropLast()) : name == $0.key
            }
            guard let accepted = rule?.value, !value.isEmpty,
                !accepted.contains(where: { $0.lowercased() == value })
            else { return nil }
            let remedy =
                accepted.isEmpty
                ? "Remove the setting."
                : "Remove the setting, or set it to \(accepted.joined(separator: " or "))."
            return ConfigProblem(
                name, "This connector does not support the setting \(name). \(remedy)")
        }
    }
}

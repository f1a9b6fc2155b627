package import ConnectAPI

extension ConfigKey<String> {
    /// Returns a setting of a Java connector for which only the default `value` is implemented. Validation rejects
    /// other values, because ignoring them would silently change the data or its protection.
    package static func defaultOnly(_ name: String, _ value: String) -> Self {
        let reason =
            value.isEmpty
            ? "The setting is not supported." : "Only the value \(value) is supported."
        return string(name, default: value, reason).require(reason) {
            $0.lowercased() == value.lowercased()
        }
    }
}

package import ConnectAPI

extension ConfigKey<String> {
    /// Returns a setting of another vendor's connector that may have only its default value, which may be empty.
    /// Ignoring another value would change the data or its protection without notice.
    package static func only(_ name: String, _ value: String) -> Self {
        let reason =
            value.isEmpty
            ? "The setting is not supported." : "Only the value \(value) is supported."
        return string(name, default: value, reason).require(reason) {
            $0.lowercased() == value.lowercased()
        }
    }
}

/// The rules that hide the secrets in a connector's configuration. Connect workers return secrets in clear text.
struct ConnectorSecrets {
    static let mask = "[hidden]"

    /// A setting whose name contains one of these words is a secret.
    private static let words = [
        "password", "passphrase", "secret", "token", "credential", "jaas", "authorization",
        "header", "user.info", "private", "api.key", "access.key", "keystore.key", "pwd", "apikey",
        "api_key", "accesskey", "accountkey",
    ]
    /// Settings that Connect defines for every plug-in, and that are never secret.
    private static let frameworkSettings = [
        "name", "connector.class", "tasks.max", "topics", "topics.regex", "key.converter",
        "value.converter", "header.converter",
    ]
    /// The minimum length of a secret that is masked in messages. Masking shorter values would garble ordinary words.
    private static let quotedLengthMin = 4

    /// The settings that the connector's plug-in declares with the type PASSWORD.
    let passwords: Set<String>

    /// Returns rules that treat every setting as a possible secret, for a plug-in whose setting types are unknown.
    static func withUnknownTypes(of config: [String: String]) -> ConnectorSecrets {
        ConnectorSecrets(passwords: Set(config.keys).subtracting(frameworkSettings))
    }

    /// Returns the value of a setting with any secret in it masked.
    func maskedValue(_ name: String, _ value: String) -> String {
        let isSecret =
            passwords.contains(name)
            || name != "header.converter" && Self.words.contains { name.lowercased().contains($0) }
        return isSecret ? Self.mask : Self.withoutCredentials(value)
    }

    /// Returns a worker's message in which every secret value of `config` is masked.
    func maskingSecrets(in message: String, config: [String: String]) -> String {
        // Replace the longest secret first, because one secret may contain another secret.
        config.filter { $0.value.utf8.count >= Self.quotedLengthMin }
            .sorted { $0.value.utf8.count > $1.value.utf8.count }
            .reduce(message) { $0.replacing($1.value, with: maskedValue($1.key, $1.value)) }
    }

    /// Hides the credentials in a URL or a connection string.
    static func withoutCredentials(_ value: String) -> String {
        if words.contains(where: { value.lowercased().contains($0 + "=") }) { return mask }
        guard let scheme = value.firstRange(of: "://"),
            let at = value[scheme.upperBound...].lastIndex(of: "@")
        else { return value }
        return value[..<scheme.upperBound] + mask + value[at...]
    }
}

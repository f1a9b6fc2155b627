package import ClientRuntime
package import Settings
package import TextFormats

extension ClientConfiguration {
    package static let settings: [FieldSetting<Self>] = [
        .init(\.clientID, .identifier("client.id")),
        .init(\.requestTimeout, .timeout("request.timeout.ms")),
        .init(\.operationTimeout, .timeout("default.api.timeout.ms")),
        .init(\.retryBackoff, .timeout("retry.backoff.ms")),
        .init(\.retryBackoffMax, .timeout("retry.backoff.max.ms")),
        .init(\.reconnectBackoff, .timeout("reconnect.backoff.ms")),
        .init(\.reconnectBackoffMax, .timeout("reconnect.backoff.max.ms")),
        .init(\.metadataMaxAge, .timeout("metadata.max.age.ms")),
        .init(\.connectTimeout, .timeout("socket.connection.setup.timeout.ms")),
    ]

    /// Applies the properties that all clients share, except the bootstrap servers and the security properties.
    ///
    /// - Returns: The names of the properties that this method does not read.
    @discardableResult
    package mutating func update(from properties: Properties) throws(ConfigError) -> [String] {
        try SettingsReader(properties).update(&self, by: Self.settings)
    }
}

public import ClientRuntime
internal import Model
public import TextFormats

extension ClientConfiguration {
    /// Applies the properties that all clients share, except the bootstrap servers and the security properties.
    ///
    /// - Returns: The names of the properties that this method does not read.
    @discardableResult
    public mutating func update(from properties: Properties) throws(ClientSetupError) -> [String] {
        var unread: [String] = []
        for property in properties.clientProperties {
            switch property.key {
            case "client.id": clientID = try property.identifier()
            case "request.timeout.ms": requestTimeout = try property.timeout()
            case "default.api.timeout.ms": operationTimeout = try property.timeout()
            case "retry.backoff.ms": retryBackoff = try property.timeout()
            case "retry.backoff.max.ms": retryBackoffMax = try property.timeout()
            case "reconnect.backoff.ms": reconnectBackoff = try property.timeout()
            case "reconnect.backoff.max.ms": reconnectBackoffMax = try property.timeout()
            case "metadata.max.age.ms": metadataMaxAge = try property.timeout()
            case "socket.connection.setup.timeout.ms": connectTimeout = try property.timeout()
            default: unread.append(property.key)
            }
        }
        return unread
    }
}

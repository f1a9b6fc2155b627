internal import Configuration
public import Model
public import SASL

extension Node {
    /// Returns the TLS settings and the SASL credentials with which this node connects to `listener`, for a Kafka
    /// client inside the broker process. A value is nil if the listener does not need it or the node has none for it.
    public func clientSecurity(on listener: String) throws -> (
        tls: TLSSettings?, credentials: ClientCredentials?
    ) {
        let current = boundConfiguration
        let isEncrypted = current.securityProtocols[listener]?.isEncrypted == true
        return (
            isEncrypted ? try current.tlsSettings(of: listener) : nil,
            try authConfig.clientConfig(on: listener)?.credentials()
        )
    }
}

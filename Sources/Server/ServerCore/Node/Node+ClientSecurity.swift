internal import Configuration
public import Model
public import SASL

extension Node {
    /// Returns the TLS settings and the SASL credentials with which a Kafka client inside this process connects to
    /// `listener`. Each value is nil if the listener does not need it, or if it is not configured.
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

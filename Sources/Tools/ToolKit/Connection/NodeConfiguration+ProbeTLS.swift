package import Configuration
package import Model

extension NodeConfiguration {
    /// Returns the TLS settings with which a tool on this node probes a listener of the same name on any node. Returns
    /// nil if the listener is not encrypted, or if its TLS settings cannot be read.
    package func probeTLS(of listener: String) -> TLSSettings? {
        guard securityProtocols[listener]?.isEncrypted == true else { return nil }
        var tls: TLSSettings?
        do throws(ConfigError) { tls = try tlsSettings(of: listener) } catch { return nil }
        // The address is local or comes from the voter list, so it may not match the certificate.
        tls?.checksHostNames = false
        return tls
    }
}

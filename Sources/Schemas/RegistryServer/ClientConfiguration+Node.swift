public import ClientRuntime
internal import ClientSetup
public import Configuration
internal import Model
public import SASL
internal import TextFormats

extension ClientConfiguration {
    /// Creates the configuration of a client that runs next to a broker. The client connects to the broker's listener
    /// at the listener's local address, and has no credentials.
    public init(localTo node: NodeConfiguration, listener name: String) throws(ConfigError) {
        guard let listener = node.brokerListeners.first(where: { $0.listener == name }) else {
            throw ConfigError("listeners", "The broker has no listener \(name).")
        }
        let isWildcard = ["", "0.0.0.0", "::"].contains(listener.host)
        self.init(bootstrapServers: [
            ServerAddress(host: isWildcard ? "localhost" : listener.host, port: listener.port)
        ])
        guard listener.securityProtocol.isEncrypted else { return }
        tls = try node.tlsSettings(of: name)
        // The certificate names the advertised host, not the local address.
        tls?.checksHostNames = false
    }

    /// Returns the credentials with which a broker authenticates to other brokers, or nil if it does not use SASL.
    public static func interBrokerCredentials(of node: NodeConfiguration) throws(ConfigError)
        -> ClientCredentials?
    {
        try credentials(of: node, on: node.interBrokerListener)
    }

    /// Returns the credentials with which a node authenticates on an inter-broker or controller listener, or nil if
    /// that listener does not use SASL.
    public static func credentials(of node: NodeConfiguration, on listener: String)
        throws(ConfigError)
        -> ClientCredentials?
    {
        guard node.securityProtocols[listener]?.usesSASL == true,
            let mechanism = node.interNodeMechanism(on: listener)
        else { return nil }
        if let login = try node.settings.externalLogin(of: listener, by: mechanism) {
            return .external(login)
        }
        var properties = Properties()
        properties["sasl.mechanism"] = mechanism.name
        for key in ["sasl.jaas.config", "sasl.oauthbearer.token.endpoint.url"] {
            properties[key] = node.settings.text(key, of: listener, by: mechanism)
        }
        return try credentials(.saslPlaintext, properties)
    }
}

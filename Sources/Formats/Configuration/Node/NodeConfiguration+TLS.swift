public import Model

extension NodeConfiguration {
    /// Returns a listener's TLS settings. They also apply when this node connects to the listener of the same name on
    /// another node.
    ///
    /// - Parameter settings: The node's settings including dynamic updates, or nil to use the static configuration.
    public func tlsSettings(
        of listener: String, _ settings: BrokerSettings? = nil
    ) throws(ConfigError) -> TLSSettings {
        let source = settings ?? self.settings
        var tls = try TLSSettings { source.text($0, of: listener) }
        if ignoresClientAuth(on: listener, source) { tls.clientCertificate = .none }
        let isBound = (brokerListeners + controllerListeners).contains { $0.listener == listener }
        if isBound, tls.keyStore == nil {
            throw ConfigError(
                "ssl.keystore.location", value: nil,
                allowed:
                    "set, with or without the prefix listener.name.\(listener.lowercased())., because the "
                    + "listener uses TLS")
        }
        let isInterNode =
            listener == interBrokerListener || controllerListenerNames.contains(listener)
        tls.verifiesOwnCertificate = isInterNode && tls.keyStore != nil
        if isBound { tls.role = serverRole(on: listener) }
        return tls
    }

    private func serverRole(on listener: String) -> TLSSettings.Role {
        if listener == controllerListenerNames.first { return .controller }
        return isBroker && listener == interBrokerListener ? .interBroker : .server
    }

    /// Whether `ssl.client.auth` is enabled without a listener prefix and does not apply to `listener`.
    ///
    /// A SASL_SSL listener requests client certificates only if its own prefixed setting enables them (KIP-684).
    public func ignoresClientAuth(on listener: String, _ settings: BrokerSettings) -> Bool {
        guard securityProtocols[listener] == .saslSSL else { return false }
        let key = "listener.name.\(listener.lowercased()).ssl.client.auth"
        return settings.explicitValue(key) == nil && settings.text("ssl.client.auth") != "none"
    }
}

extension BrokerSettings {
    /// Returns a setting's value for a listener, preferring the listener-prefixed name from any configuration layer.
    /// Traps if `name` is not in the settings table.
    public func text(_ name: String, of listener: String) -> String? {
        explicitValue("listener.name.\(listener.lowercased()).\(name)") ?? text(name)
    }
}

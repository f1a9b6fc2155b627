internal import Model
internal import TextFormats

extension NodeConfiguration {
    /// Returns a copy of this configuration with the dynamic listener, TLS and SASL configs in `dynamic` applied, as if
    /// they were written in `server.properties`. Call this method on the configuration that the node started with.
    ///
    /// - Parameter renewedSecrets: The new values of the settings whose secret files have changed since the node
    ///   started.
    /// - Throws: if a node could not start with the new configuration. Also throws if the new configuration changes the
    ///   controller listeners, changes a listener's security protocol, or removes a listener that the broker
    ///   advertises.
    public func applyingListenerConfigs(
        of dynamic: BrokerSettings, renewedSecrets: [String: String] = [:]
    ) throws(InvalidConfiguration) -> NodeConfiguration {
        var values = settings.fromFile.merging(renewedSecrets) { $1 }
        for layer in [dynamic.dynamicDefault, dynamic.dynamicPerBroker] {
            values.merge(layer.filter { DynamicConfigs.configuresListeners($0.key) }) { $1 }
        }
        guard values != settings.fromFile else { return self }
        var properties = Properties()
        for name in values.keys.sorted() { properties[name] = values[name] }
        let host = hostName ?? (advertisedListeners + advertisedControllerListeners).first?.host
        let result = try Self.parse(properties, hostName: host ?? "localhost")
        var problems = result.securityProtocolChanges(since: self)
        func require(_ isSatisfied: Bool, _ allowed: String) {
            guard !isSatisfied else { return }
            problems.append(ConfigError("listeners", value: values["listeners"], allowed: allowed))
        }
        require(
            Set(result.controllerListeners) == Set(controllerListeners),
            "a list with the same controller listeners as in server.properties")
        for name in advertisedListeners.map(\.listener) {
            require(
                result.brokerListeners.contains { $0.listener == name },
                "a list that includes \(name), because the broker advertises it")
        }
        guard problems.isEmpty else { throw InvalidConfiguration(problems) }
        return result
    }

    /// Returns the TLS and SASL settings whose values in `resolved` differ from their values in this configuration.
    ///
    /// - Parameter resolved: The properties from `server.properties`, in which each reference to a secret file has been
    ///   replaced with the current contents of that file.
    public func renewedSecrets(in resolved: [String: String]) -> [String: String] {
        resolved.filter { name, value in
            let setting = SettingTables.broker(withListenerPrefix: name)?.name ?? ""
            return (setting.hasPrefix("ssl.") || setting.hasPrefix("sasl."))
                && settings.fromFile[name] != value
        }
    }

    /// Returns an error for each listener that `old` has with another security protocol.
    public func securityProtocolChanges(since old: NodeConfiguration) -> [ConfigError] {
        let setting = "listener.security.protocol.map"
        return old.securityProtocols.sorted { $0.key < $1.key }.compactMap { listener, before in
            guard let after = securityProtocols[listener], after != before else { return nil }
            return ConfigError(
                setting, value: settings.text(setting),
                allowed:
                    "a map that keeps \(listener):\(before.name), because the security protocol "
                    + "of an existing listener cannot change")
        }
    }

    /// Whether `other` has the same listeners and SASL settings, so that only its TLS settings can differ.
    public func hasSameAuthentication(as other: NodeConfiguration) -> Bool {
        func withoutTLS(_ settings: BrokerSettings) -> [String: String] {
            settings.fromFile.filter {
                SettingTables.broker(withListenerPrefix: $0.key)?.name.hasPrefix("ssl.") != true
            }
        }
        return withoutTLS(settings) == withoutTLS(other.settings)
    }
}

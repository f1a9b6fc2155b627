public import Model

extension BrokerSettings {
    /// Returns a SASL setting for a listener and mechanism. The lookup order is
    /// `listener.name.<listener>.<mechanism>.<name>`, the listener's value, and the unprefixed name. Traps if `name` is
    /// not in the settings table.
    public func text(
        _ name: String, of listener: String, by mechanism: SASLMechanism
    ) -> String? {
        let own = "listener.name.\(listener.lowercased()).\(mechanism.name.lowercased()).\(name)"
        return explicitValue(own) ?? text(name, of: listener)
    }

    /// Returns the names of the SASL mechanisms enabled on a listener.
    func mechanismNames(of listener: String) -> [String] {
        text("sasl.enabled.mechanisms", of: listener).map(SettingKind.entries) ?? []
    }

    /// Returns the supported SASL mechanisms that are enabled on a listener.
    public func mechanisms(of listener: String) -> [SASLMechanism] {
        mechanismNames(of: listener).compactMap { SASLMechanism(name: $0) }
    }

    /// Returns the JAAS login module options for a listener and mechanism, or nil if `sasl.jaas.config` is unset or
    /// invalid.
    public func loginOptions(
        of listener: String, by mechanism: SASLMechanism
    ) -> [Identifier: String]? {
        guard let text = text("sasl.jaas.config", of: listener, by: mechanism) else { return nil }
        do throws(LoginModule.ParseError) {
            return try LoginModule(parsing: text).options
        } catch {
            return nil
        }
    }

    /// Returns the Kerberos login or the OAuth token endpoint with which this node authenticates to other nodes on a
    /// listener, or nil if it uses neither.
    public func externalLogin(
        of listener: String, by mechanism: SASLMechanism
    ) throws(ConfigError) -> ExternalLogin? {
        try ExternalLogin(mechanism, options: loginOptions(of: listener, by: mechanism) ?? [:]) {
            SettingTables.broker($0) == nil
                ? explicitValue($0) : text($0, of: listener, by: mechanism)
        }
    }

    /// Returns the SASL/PLAIN passwords of a listener by user name, from JAAS options such as `user_ann="secret"`.
    public func passwords(of listener: String) -> [Identifier: String] {
        var passwords: [Identifier: String] = [:]
        for (option, value) in loginOptions(of: listener, by: .plain) ?? [:]
        where option.hasPrefix("user_") {
            passwords[
                Identifier(String(decoding: option.utf8.dropFirst("user_".count), as: UTF8.self))] =
                value
        }
        return passwords
    }
}

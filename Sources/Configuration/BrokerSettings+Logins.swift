public import Model

extension BrokerSettings {
    /// The value of a setting for logins by a mechanism on a listener: `listener.name.<listener>.<mechanism>.<name>`,
    /// else as the listener has it, else without a prefix. Traps for a name that is not in the table.
    public func text(
        _ name: String, of listener: String, by mechanism: SASLMechanism
    ) -> String? {
        let own = "listener.name.\(listener.lowercased()).\(mechanism.name.lowercased()).\(name)"
        return given(own) ?? text(name, of: listener)
    }

    /// The names of the mechanisms that clients may log in by on a listener.
    func mechanismNames(of listener: String) -> [String] {
        text("sasl.enabled.mechanisms", of: listener).map(SettingKind.entries) ?? []
    }

    /// The mechanisms by which clients may log in on a listener.
    public func mechanisms(of listener: String) -> [SASLMechanism] {
        mechanismNames(of: listener).compactMap { SASLMechanism(name: $0) }
    }

    /// What the login module of a mechanism is told on a listener; nil if there is none, or none that can be read.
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

    /// The users of PLAIN on a listener, each with the password: `user_ann="secret"`.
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

internal import Model

extension BrokerSettings {
    /// Whether an authorizer is configured, so that ACLs are enforced.
    public var hasAuthorizer: Bool {
        text("authorizer.class.name").map { !$0.isEmpty } ?? false
    }

    /// Returns an integer setting. Traps if it is unset or not an integer, which is a programming error.
    public func int(_ name: String) -> Int {
        guard let value = text(name).flatMap({ Int($0) }) else {
            preconditionFailure("\(name) is unset or not an integer")
        }
        return value
    }

    /// Returns a Boolean setting. Traps if it is unset.
    public func flag(_ name: String) -> Bool {
        guard let value = text(name) else { preconditionFailure("\(name) is unset") }
        return value == "true"
    }

    /// Returns a floating-point setting. Traps if it is unset or not a number.
    public func number(_ name: String) -> Double {
        guard let value = text(name).flatMap({ Double($0) }) else {
            preconditionFailure("\(name) is unset or not a number")
        }
        return value
    }

    /// Returns the entries of a list setting, or an empty array if it is unset.
    public func list(_ name: String) -> [String] {
        text(name).map(SettingKind.entries) ?? []
    }

    /// Returns a duration setting. The suffix of the name, such as `.ms` or `.hours`, determines the unit.
    public func duration(_ name: String) -> Duration {
        let count = Int64(int(name))
        if name.hasSuffix(".seconds") || name.hasSuffix(".secs") { return .seconds(count) }
        if name.hasSuffix(".minutes") { return .minutes(count) }
        if name.hasSuffix(".hours") { return .hours(count) }
        precondition(name.hasSuffix(".ms"), "\(name) has no time unit suffix")
        return .milliseconds(count)
    }

    /// Returns a duration setting, or nil if the value is negative, which means "no limit".
    public func limit(_ name: String) -> Duration? {
        int(name) < 0 ? nil : duration(name)
    }
}

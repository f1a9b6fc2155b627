internal import Configuration
internal import Telemetry
internal import TextFormats

/// The methods that describe a request in the audit log.
///
/// A user must not be able to disguise an action. The log therefore contains only the parameters that the route has
/// read. Each parameter has its own log field, because the logger truncates long fields.
extension Parameters {
    /// The parameters that the audit log omits, because they contain secrets or record data.
    private static let unlogged: Set = ["password", "key", "value", "headers", "confirm", "schema"]
    /// The parameters that name a resource, in order of precedence.
    private static let targets = ["name", "id", "topic", "principal", "subject"]
    private static let nestedScalarsMax = 100

    /// Returns the name of the resource that the request applies to.
    ///
    /// - Parameter hasSucceeded: False if the request failed, in which case the route may not have read the name.
    func auditTarget(hasSucceeded: Bool) -> String {
        let candidates =
            Self.targets.filter(namesRead.contains) + (hasSucceeded ? [] : Self.targets)
        return candidates.lazy.compactMap { values[$0]?.string }.first ?? ""
    }

    /// Appends a field `request.NAME` for each parameter.
    func appendAuditFields(to fields: inout LogFields) {
        for name in namesRead where !Self.unlogged.contains(name) {
            guard var value = values[name] else { continue }
            // A connector's configuration can contain secrets under any name.
            if name == "config" { value = (value.members ?? []).map(\.name).browserValue }
            if name == "settings" { value = Self.withoutSecrets(brokerSettings: value) }
            fields.append("request.\(name)", value.string ?? Self.abbreviated(value).text())
        }
    }

    /// Hides the value of each broker setting that is a password, or that is unknown and may therefore be a secret.
    private static func withoutSecrets(brokerSettings: JSONValue) -> JSONValue {
        let entries = (brokerSettings.members ?? []).map { member in
            let isSecret =
                SettingTables.broker(withListenerPrefix: member.name)?.isSensitive ?? true
            return (
                member.name, isSecret && member.value != .null ? .string("[hidden]") : member.value
            )
        }
        return object(entries: entries)
    }

    /// Shortens each string and number in a value, so that one long element cannot fill the whole log field.
    private static func abbreviated(_ value: JSONValue) -> JSONValue {
        if let elements = value.array { return .array(elements.map(abbreviated)) }
        if let members = value.members {
            return object(entries: members.map { ($0.name, abbreviated($0.value)) })
        }
        let scalars = (value.string ?? value.text()).unicodeScalars
        return scalars.count <= nestedScalarsMax
            ? value : .string(String(scalars.prefix(nestedScalarsMax)) + "…")
    }
}

/// A SASL user name and password from a container's environment variables.
struct SASLUser: Hashable {
    let name: String
    let password: String

    /// A `sasl.jaas.config` value for a listener.
    ///
    /// - Parameters:
    ///   - mechanism: `PLAIN` or a SCRAM mechanism.
    ///   - node: the user that this node authenticates as, if it connects to the listener.
    ///   - clients: the other users that PLAIN accepts. SCRAM credentials are kept in the metadata log instead.
    static func jaasConfig(mechanism: String, node: SASLUser?, clients: [SASLUser]) -> String {
        var options = node.map { [("username", $0.name), ("password", $0.password)] } ?? []
        var module = "scram.ScramLoginModule"
        if mechanism == "PLAIN" {
            module = "plain.PlainLoginModule"
            let users = clients.filter { $0 != node } + (node.map { [$0] } ?? [])
            options += users.map { ("user_\($0.name)", $0.password) }
        }
        let text = options.map { name, value in
            " \(name)=\"\(value.replacing("\\", with: "\\\\").replacing("\"", with: "\\\""))\""
        }
        return "org.apache.kafka.common.security.\(module) required\(text.joined());"
    }
}

public import Configuration
internal import Model
internal import Ports
internal import Telemetry

/// The listeners of a node with their TLS and SASL state. A dynamic change replaces the value as a whole.
struct ListenerSettings: Sendable {
    /// The node's configuration, including the dynamic listener, TLS and SASL configs.
    let configuration: NodeConfiguration
    let security: NodeSecurity
    let authConfig: NodeAuthConfig

    /// Loads the keys, certificates and logins that `next` needs, without changing the current ones. Blocks on I/O.
    func changed(
        to next: NodeConfiguration, _ world: NodeEnvironment, _ log: Log
    ) throws(StartError) -> ListenerSettings {
        let nextSecurity = try NodeSecurity(next, world.transport, log: log, reusing: security)
        guard !next.hasSameAuthentication(as: configuration) else {
            return ListenerSettings(
                configuration: next, security: nextSecurity, authConfig: authConfig)
        }
        let nextAuthConfig = NodeAuthConfig(next, world, log, replacing: authConfig)
        if let loadError = nextAuthConfig.loadError { throw StartError(loadError) }
        return ListenerSettings(
            configuration: next, security: nextSecurity, authConfig: nextAuthConfig)
    }
}

/// The owner of a node's listening sockets, which `DynamicBrokerConfig` calls when the listeners change.
public protocol ListenerManager: Sendable {
    /// Closes the broker listeners that `configuration` removes or moves to another address, and the connections of
    /// the removed ones. Calls `done`, on any thread, when no loop uses them any more.
    func closeListeners(
        absentFrom configuration: NodeConfiguration, done: @escaping @Sendable () -> Void)

    /// Binds the broker listeners of `configuration` that are not bound yet, and logs those that fail. Blocks on DNS.
    func openListeners(of configuration: NodeConfiguration)
}

package import Health

/// The reason for rejecting a connection, and the `reason` label of `martlet_connections_refused_total`.
public enum ConnectionRejection: String, CaseIterable, Sendable {
    case connectionLimit = "connection_limit"
    case addressLimit = "connection_limit_per_ip"
    case creationRate = "connection_creation_rate"
    case descriptors = "file_descriptors"
    case memoryLimit = "memory_limit"
    case tlsHandshake = "tls_handshake"

    /// A description of why the connection was rejected, for the log message.
    public var cause: String {
        switch self {
        case .connectionLimit: "The connection exceeds max.connections."
        case .addressLimit: "The connection exceeds max.connections.per.ip."
        case .creationRate: "connection_creation_rate"
        case .descriptors: "Most file descriptors are in use."
        case .memoryLimit: "The node has as many connections as its memory limit allows."
        case .tlsHandshake: "The TLS handshake failed."
        }
    }

    /// The remedies that the server log and the health report suggest for this kind of rejected connection. The list is
    /// empty if only the client can fix the cause.
    package var remedies: [Remedy] {
        switch self {
        case .connectionLimit, .addressLimit: [.closeUnusedConnections, .raiseConnectionLimits]
        case .descriptors: [.closeUnusedConnections, .raiseDescriptorLimit]
        case .memoryLimit: [.closeUnusedConnections, .raiseMemoryLimit]
        case .creationRate, .tlsHandshake: []
        }
    }
}

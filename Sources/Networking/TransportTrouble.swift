/// Something an operator should hear of, told at most once in ten seconds per listener.
public enum TransportTrouble: Hashable, Sendable {
    /// The process has no descriptor left for connections: so many were closed at once since the last report.
    case outOfDescriptors(port: UInt16, refused: Int)
    /// The kernel gave no connection, for its own reasons.
    case acceptFailed(port: UInt16, reason: String)
}

extension TransportTrouble: CustomStringConvertible {
    public var description: String {
        switch self {
        case .outOfDescriptors(let port, let refused):
            "connections to port \(port) are closed at once, \(refused) lately, for most descriptors are in use: "
                + "raise the process's limit (ulimit -n), or set max.connections.per.ip"
        case .acceptFailed(let port, let reason): "port \(port) cannot accept: \(reason)"
        }
    }
}

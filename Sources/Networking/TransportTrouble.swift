/// A listener problem that an operator should know about. Each listener reports at most one every ten seconds.
public enum TransportTrouble: Hashable, Sendable {
    /// Descriptors are scarce. `refused` is the number of connections closed on accept since the last report.
    case outOfDescriptors(port: UInt16, refused: Int)
    /// Accepting connections failed for another reason.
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

/// A listener problem that an operator should know about. Each listener reports at most one every ten seconds.
public enum ListenerProblem: Hashable, Sendable {
    /// The process is running out of file descriptors. `rejectedCount` is the number of connections closed on accept
    /// since the last report.
    case outOfDescriptors(port: UInt16, rejectedCount: Int)
    /// Accepting connections failed for a reason other than a shortage of file descriptors.
    case acceptFailed(port: UInt16, reason: String)
}

extension ListenerProblem: CustomStringConvertible {
    public var description: String {
        switch self {
        case .outOfDescriptors(let port, let rejectedCount):
            "The listener on port \(port) rejected \(rejectedCount) recent connection(s) because the process "
                + "is running out of file descriptors. Raise the limit (ulimit -n), or set "
                + "max.connections.per.ip."
        case .acceptFailed(let port, let reason):
            "port \(port) cannot accept connections: \(reason)"
        }
    }
}

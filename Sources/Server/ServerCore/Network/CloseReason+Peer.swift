public import Ports

extension CloseReason {
    /// True if the peer closed or reset the connection, as its kernel does when the process exits.
    public var isByPeer: Bool {
        switch self {
        case .closedByPeer: true
        case .failed(let error): error.kind == .reset
        case .closedLocally, .invalidFrame, .idle: false
        }
    }
}

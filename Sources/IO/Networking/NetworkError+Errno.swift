internal import Glibc
internal import Platform
internal import Ports

extension NetworkError {
    /// Creates the network error that corresponds to `errno`.
    init(_ errno: Errno, operation: String, address: String) {
        let kind: Kind =
            switch errno.code {
            case EADDRINUSE: .addressInUse
            case EADDRNOTAVAIL: .addressNotAvailable
            case EACCES, EPERM: .notPermitted
            case ECONNREFUSED: .refused
            case ECONNRESET, EPIPE, ECONNABORTED: .reset
            case ETIMEDOUT: .timedOut
            default: .failed
            }
        self.init(kind, operation: operation, address: address, reason: errno.reason)
    }
}

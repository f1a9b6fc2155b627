internal import Glibc
internal import Model
internal import Platform
internal import Ports

/// The state of an outgoing connection attempt: the remaining addresses and the deadline.
final class ConnectAttempt {
    let host: String
    let port: UInt16
    let deadline: Instant
    /// The resolved addresses that have not been tried yet, in the order in which to try them.
    var addresses: ArraySlice<SocketAddress> = []
    /// Whether the host resolved to more than one address.
    var hasAlternatives = false
    /// The timeout timer for name resolution or for the address being tried.
    var timer: TimerID?
    /// The error from the most recently tried address.
    var failure: NetworkError?

    init(host: String, port: UInt16, deadline: Instant) {
        self.host = host
        self.port = port
        self.deadline = deadline
    }

    var name: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    func error(_ errno: Errno) -> NetworkError {
        NetworkError(errno, operation: "connect", address: name)
    }

    /// Records why connecting to one address failed. An error for an unusable address family does not replace the error
    /// from another address.
    func recordFailure(_ errno: Errno) {
        let isUnusable = [ENETUNREACH, EAFNOSUPPORT, EADDRNOTAVAIL].contains(errno.code)
        if failure == nil || !isUnusable { failure = error(errno) }
    }

    /// Schedules the timeout for name resolution or for connecting to the next address, replacing the previous timer.
    func arm(on loop: EpollLoop, at limit: Instant, _ work: @escaping () -> Void) {
        end(on: loop)
        timer = loop.scheduleTimer(at: limit, work)
    }

    func end(on loop: EpollLoop) {
        if let timer { loop.cancelTimer(timer) }
        timer = nil
    }
}

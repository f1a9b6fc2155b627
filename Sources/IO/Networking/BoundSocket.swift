internal import CPlatform
internal import Glibc
internal import Platform
internal import Ports

/// A bound TCP socket that a listener owns.
final class BoundSocket: Sendable {
    private let descriptor: OwnedDescriptor
    var raw: Int32 { descriptor.raw }

    /// Binds the socket, and listens if the options have `ListenMode.immediate`. Accepted sockets inherit the options
    /// set here.
    init(
        _ address: SocketAddress, _ options: SocketOptions, isDualStack: Bool
    ) throws(Errno) {
        let socket = try OwnedDescriptor(opening: martlet_socket(address.family))
        if address.family == AF_INET6 {
            try socket.set(Int32(IPPROTO_IPV6), IPV6_V6ONLY, isDualStack ? 0 : 1)
        }
        try socket.set(options)
        // Accepted sockets inherit the congestion control. A socket that starts with BBR keeps pacing even if it is
        // switched later.
        socket.sendWithoutPacing(to: address)
        let raw = socket.raw
        let bind = {
            unsafe address.withPointer { unsafe Glibc.bind(raw, $0, $1) == 0 ? 0 : errno }
        }
        // Sockets with SO_REUSEADDR can share a port until one of them listens. If this socket will start to listen
        // only later, another socket could take the port first. To prevent that, first try to bind without
        // SO_REUSEADDR.
        let isExclusive = options.listenMode == .deferred && bind() == 0
        if !isExclusive {
            // Let a restarted node bind its port immediately, while old connections are still in TIME_WAIT.
            try socket.set(SOL_SOCKET, SO_REUSEADDR, 1)
            let code = bind()
            guard code == 0 else { throw Errno(code) }
        }
        descriptor = consume socket
        if options.listenMode == .immediate { try listen(backlog: options.backlog) }
    }

    /// Starts to listen. Fails with EADDRINUSE if another socket has started to listen on the port since `init`.
    func listen(backlog: Int) throws(Errno) {
        // Accepted connections inherit SO_REUSEADDR. Without that option, they would block the port during TIME_WAIT.
        try descriptor.set(SOL_SOCKET, SO_REUSEADDR, 1)
        guard Glibc.listen(raw, Int32(clamping: backlog)) == 0 else { throw Errno(errno) }
    }

    /// The port that the socket is bound to.
    var port: UInt16? { SocketAddress.local(of: raw)?.port }
}
